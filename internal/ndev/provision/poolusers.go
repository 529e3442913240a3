// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// poolUsers knows who uses pools apart from the networks of this command, whose needs the configs record.
type poolUsers struct {
	*state
	// claims maps a published pool, NODE/POOL, to a claim that has one of its devices.
	claims map[string]string
	// selecting maps the name of a pool to a network or a class that selects it.
	selecting map[string]string
}

// of names a user that needs what a network has added to a config, or returns "".
func (p *poolUsers) of(u *use, c *config) string {
	if user := p.selecting[u.Pool]; user != "" && slices.Contains(u.Added, partPool) {
		return user
	}
	if !slices.ContainsFunc(u.Added, func(added part) bool { return added != partAttribute && added != partConfig }) {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(p.reported)) {
		manager := node
		if c.isClusterConfig() {
			manager = p.reported[node].Annotations[v2alpha1.AnnotationClusterConfig]
		}
		if claim := p.claims[node+"/"+u.Pool]; claim != "" && manager == c.object.GetName() {
			return claim
		}
	}
	return ""
}

// readPoolUsers finds the other users of a network's pools.
func (c *Cluster) readPoolUsers(ctx context.Context, s *state, network string) (*poolUsers, error) {
	p := &poolUsers{s, map[string]string{}, map[string]string{}}
	if err := p.readClasses(ctx, c, network); err != nil {
		return nil, err
	}
	created := []string{network}
	for _, n := range s.networks {
		if wasCreatedHere(&n) {
			created = append(created, n.Name)
			continue
		}
		for _, pool := range n.Spec.AllowedPools() {
			p.selecting[pool] = "the network " + n.Name
		}
	}
	return p, eachAs(ctx, c, claimKind, "", func(claim *resourceapi.ResourceClaim) {
		if claim.Status.Allocation == nil || slices.ContainsFunc(created, func(n string) bool { return joins(claim, n) }) {
			return
		}
		for _, result := range claim.Status.Allocation.Devices.Results {
			p.claims[result.Pool] = "the claim " + keyOf(claim)
		}
	})
}

// readClasses finds the classes that name one of the network's pools, or that select one of their devices.
func (p *poolUsers) readClasses(ctx context.Context, c *Cluster, network string) error {
	pools := map[string]bool{}
	for _, config := range p.configs {
		if u := config.uses[network]; u != nil {
			pools[u.Pool] = true
		}
	}
	var classes []*resourceapi.DeviceClass
	err := eachAs(ctx, c, classKind, "", func(class *resourceapi.DeviceClass) {
		if wasCreatedHere(class) {
			return
		}
		classes = append(classes, class)
		for _, expression := range expressionsOf(class) {
			for word := range strings.FieldsFuncSeq(expression, func(r rune) bool { return r == '"' || r == '\'' }) {
				p.selecting[word] = "the DeviceClass " + class.Name
			}
		}
	})
	if err != nil || len(classes) == 0 {
		return err
	}
	programs := cel.NewCache(len(classes)*resourceapi.DeviceSelectorsMaxSize, cel.Features{EnableConsumableCapacity: true})
	return eachAs(ctx, c, sliceKind, "", func(slice *resourceapi.ResourceSlice) {
		_, pool, _ := strings.Cut(slice.Spec.Pool.Name, "/")
		for _, class := range classes {
			if pools[pool] && p.selecting[pool] == "" && selectsAny(ctx, programs, class, slice) {
				p.selecting[pool] = "the DeviceClass " + class.Name
			}
		}
	})
}

func expressionsOf(class *resourceapi.DeviceClass) (expressions []string) {
	for _, selector := range class.Spec.Selectors {
		if selector.CEL != nil {
			expressions = append(expressions, selector.CEL.Expression)
		}
	}
	return expressions
}

func selectsAny(ctx context.Context, programs *cel.Cache, class *resourceapi.DeviceClass,
	slice *resourceapi.ResourceSlice) bool {
	return slices.ContainsFunc(slice.Spec.Devices, func(d resourceapi.Device) bool {
		input := cel.Device{
			Driver: slice.Spec.Driver, Attributes: d.Attributes, Capacity: d.Capacity,
			AllowMultipleAllocations: d.AllowMultipleAllocations,
		}
		for _, expression := range expressionsOf(class) {
			// An expression that is too new for this program may match.
			if program := programs.GetOrCompile(expression); program.Error == nil {
				if matches, _, _ := program.DeviceMatches(ctx, input); !matches {
					return false
				}
			}
		}
		return true
	})
}
