// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// Availability counts the devices for a request. It shows whether a class matches nothing or its devices are in use.
type Availability struct {
	// All counts the driver's devices on all nodes.
	All int `json:"all"`
	// Matching counts the devices that match the class and the request.
	Matching int `json:"matching"`
	// InUse, Tainted and Free divide the matching devices into allocated ones, tainted ones and the rest.
	InUse   int `json:"inUse"`
	Tainted int `json:"tainted"`
	Free    int `json:"free"`
	// FreeOn is the number of nodes that have a free matching device.
	FreeOn int `json:"freeOn"`
	// Error is the first selector error. The scheduler gets the same error.
	Error string `json:"error,omitempty"`
	// NoClass is true if the class does not exist.
	NoClass bool `json:"noClass,omitempty"`
}

// counter counts the devices for one request.
type counter struct {
	request   *Request
	selectors []cel.CompilationResult
	nodes     map[string]bool
}

// count fills in the availability of each request of the unallocated claims.
func (t *diagnoser) count(ctx context.Context) {
	var all []*counter
	for i := range t.Claims {
		claim := t.claims[t.Claims[i].PodClaim]
		if claim == nil || claim.Status.Allocation != nil {
			continue
		}
		for j := range t.Claims[i].Requests {
			c, err := t.newCounter(ctx, &t.Claims[i].Requests[j])
			if err != nil {
				t.unread("device class "+t.Claims[i].Requests[j].Class, err)
				continue
			}
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return
	}
	drivers := t.drivers
	if nodes, err := t.readNodes(ctx, ""); err == nil && t.Pod.Node == "" {
		drivers = nodes.drivers()
		t.drivers = drivers
	}
	uses, err := t.uses(ctx, "", drivers)
	if err != nil {
		t.unread("the devices of other claims", err)
		return
	}
	shares := SharesOf(uses)
	for _, driver := range drivers {
		err := t.slices(ctx, driver, "", func(slice *resourceapi.ResourceSlice) {
			for _, d := range slice.Spec.Devices {
				k := Key{Driver: driver, Pool: slice.Spec.Pool.Name, Device: d.Name}
				taken := len(shares[k])
				if uses[k] != nil {
					taken++
				}
				inUse := taken >= maxClaims(&d)
				for _, c := range all {
					c.add(ctx, slice, &d, inUse)
				}
			}
		})
		if err != nil {
			t.unread("the published devices", err)
			for _, c := range all {
				c.request.Offered = nil
			}
			return
		}
	}
}

func (t *diagnoser) newCounter(ctx context.Context, r *Request) (*counter, error) {
	r.Offered = &Availability{}
	c := &counter{request: r, nodes: map[string]bool{}}
	class, err := t.kube.ResourceV1().DeviceClasses().Get(ctx, r.Class, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		r.Offered.NoClass = true
		return c, nil
	}
	if err != nil {
		r.Offered = nil
		return nil, explain("get device class", err)
	}
	compiler := cel.GetCompiler(cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true})
	var expressions []string
	for _, s := range class.Spec.Selectors {
		if s.CEL != nil {
			expressions = append(expressions, s.CEL.Expression)
		}
	}
	for _, expression := range append(expressions, r.Selectors...) {
		compiled := compiler.CompileCELExpression(expression, cel.Options{DisableCostEstimation: true})
		if compiled.Error != nil {
			r.Offered.Error = compiled.Error.Error()
		}
		c.selectors = append(c.selectors, compiled)
	}
	return c, nil
}

// add counts one device.
func (c *counter) add(ctx context.Context, slice *resourceapi.ResourceSlice, d *resourceapi.Device, inUse bool) {
	o := c.request.Offered
	o.All++
	if o.NoClass || o.Error != "" {
		return
	}
	for _, s := range c.selectors {
		matches, _, err := s.DeviceMatches(ctx, cel.Device{
			Driver: slice.Spec.Driver, AllowMultipleAllocations: d.AllowMultipleAllocations, Attributes: d.Attributes, Capacity: d.Capacity,
		})
		if err != nil {
			o.Error = fmt.Sprintf("device %s of pool %s: %v", d.Name, slice.Spec.Pool.Name, err)
			return
		}
		if !matches {
			return
		}
	}
	o.Matching++
	switch {
	case inUse:
		o.InUse++
	case c.isTainted(d):
		o.Tainted++
	default:
		o.Free++
		if node := slice.Spec.NodeName; node != nil && !c.nodes[*node] {
			c.nodes[*node] = true
			o.FreeOn++
		}
	}
}

// isTainted reports whether the device has a taint that the request does not tolerate.
func (c *counter) isTainted(d *resourceapi.Device) bool {
taints:
	for _, taint := range d.Taints {
		if taint.Effect != resourceapi.DeviceTaintEffectNoSchedule && taint.Effect != resourceapi.DeviceTaintEffectNoExecute {
			continue
		}
		for _, toleration := range c.request.tolerations {
			if resourceclaim.ToleratesTaint(toleration, taint) {
				continue taints
			}
		}
		return true
	}
	return false
}
