// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"encoding/json"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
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
		if config.Opaque == nil || json.Unmarshal(config.Opaque.Parameters.Raw, &p) != nil {
			return nil
		}
		namesOtherNetwork := p.Network != "" && p.Network != network
		changesDevice := p.Driver != "" || p.Vlan != nil || p.Addresses != nil || p.Bond != nil
		if namesOtherNetwork || changesDevice {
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

// readClasses returns the existing classes that a probe can use. A class of the test's own would bypass the quotas of
// all tenants.
func (c *cluster) readClasses(ctx context.Context, read *reader.Reader) (classes []*deviceClass, _ error) {
	all, err := read.Classes(ctx)
	for _, class := range all {
		if usable := classFor(class, c.Network); usable != nil {
			classes = append(classes, usable)
		}
	}
	return classes, err
}

// chooseClass prefers a class that names the network. It returns nil if none selects the device.
func chooseClass(ctx context.Context, classes []*deviceClass, driver string, d *resourceapi.Device) (chosen *deviceClass) {
	for _, class := range classes {
		if (chosen == nil || class.namesNetwork) && class.selects(ctx, driver, d) {
			chosen = class
		}
	}
	return chosen
}

type deviceKey struct{ driver, node, device string }

// assignClasses gives each port its first candidate that has a class.
func assignClasses(ports []*port, classOf map[deviceKey]*deviceClass) {
	for _, p := range ports {
		for _, d := range p.candidates {
			if class := classOf[deviceKey{d.Driver, p.Node, d.Device}]; class != nil {
				p.device = d
				p.class = class
				p.Pool = d.Pool
				break
			}
		}
		if p.class == nil {
			p.skip("no suitable DeviceClass; create one without parameters for the pool")
		}
	}
}
