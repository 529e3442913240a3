// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package connectivity

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/utils/ptr"
)

// deviceClass is a DeviceClass that a probe's claim can use.
type deviceClass struct {
	name      string
	selectors []cel.CompilationResult
	// namesNetwork is true if the class's own parameters name the network. The probe's claim then needs no parameters,
	// which a pool may forbid.
	namesNetwork bool
}

// classFor returns nil if the class's parameters would give a pod something other than an interface on the network.
func classFor(class *resourceapi.DeviceClass, network string) *deviceClass {
	c := &deviceClass{name: class.Name}
	for _, config := range class.Spec.Config {
		var p struct {
			Network, Driver       string
			Vlan, Addresses, Bond json.RawMessage
		}
		if config.Opaque == nil || json.Unmarshal(config.Opaque.Parameters.Raw, &p) != nil ||
			p.Network != "" && p.Network != network || p.Driver != "" || p.Vlan != nil || p.Addresses != nil || p.Bond != nil {
			return nil
		}
		c.namesNetwork = c.namesNetwork || p.Network != ""
	}
	compiler := cel.GetCompiler(cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true})
	for _, s := range class.Spec.Selectors {
		if s.CEL == nil {
			return nil
		}
		compiled := compiler.CompileCELExpression(s.CEL.Expression, cel.Options{DisableCostEstimation: true})
		if compiled.Error != nil {
			return nil
		}
		c.selectors = append(c.selectors, compiled)
	}
	return c
}

func (c *deviceClass) selects(ctx context.Context, driver string, d *resourceapi.Device) bool {
	return !slices.ContainsFunc(c.selectors, func(s cel.CompilationResult) bool {
		matches, _, err := s.DeviceMatches(ctx, cel.Device{
			Driver: driver, AllowMultipleAllocations: d.AllowMultipleAllocations,
			Attributes: d.Attributes, Capacity: d.Capacity,
		})
		return err != nil || !matches
	})
}

// chooseClasses gives each port its first candidate that an existing class selects. A class of the test's own would
// bypass the quotas of all tenants.
func (c *cluster) chooseClasses(ctx context.Context, ports []*port) error {
	list, err := c.kube.ResourceV1().DeviceClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the DeviceClasses: %w", err)
	}
	var classes []*deviceClass
	for i := range list.Items {
		if class := classFor(&list.Items[i], c.Network); class != nil {
			classes = append(classes, class)
		}
	}
	type key struct{ driver, node, device string }
	classOf := map[key]*deviceClass{}
	for _, p := range ports {
		for _, d := range p.candidates {
			classOf[key{d.Driver, p.Node, d.Device}] = nil
		}
	}
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		return c.kube.ResourceV1().ResourceSlices().List(ctx, o)
	})
	pages.PageSize, pages.PageBufferSize = 100, 1
	err = pages.EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) error {
		slice := &object.(*resourceapi.ResourceSlice).Spec
		for _, d := range slice.Devices {
			k := key{slice.Driver, ptr.Deref(slice.NodeName, ""), d.Name}
			_, isCandidate := classOf[k]
			for _, class := range classes {
				if isCandidate && (classOf[k] == nil || class.namesNetwork) && class.selects(ctx, slice.Driver, &d) {
					classOf[k] = class
				}
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("list the ResourceSlices: %w", err)
	}
	for _, p := range ports {
		for _, d := range p.candidates {
			if class := classOf[key{d.Driver, p.Node, d.Device}]; class != nil {
				p.device, p.class, p.Pool = d, class, d.Pool
				break
			}
		}
		if p.class == nil {
			p.skip("no suitable DeviceClass; create one without parameters for the pool")
		}
	}
	return nil
}
