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
	"github.com/cilium/networkdriver/internal/ndev/supply"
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
		for _, expression := range supply.Expressions(class.Spec.Selectors) {
			for word := range strings.FieldsFuncSeq(expression, func(r rune) bool { return r == '"' || r == '\'' }) {
				p.selecting[word] = "the DeviceClass " + class.Name
			}
		}
	})
	if err != nil || len(classes) == 0 {
		return err
	}
	// An expression that is too new for this program may match.
	isTooNew := func(expression cel.CompilationResult) bool { return expression.Error != nil }
	var selectors []supply.Selector
	for _, class := range classes {
		selectors = append(selectors, slices.DeleteFunc(supply.NewSelector(class), isTooNew))
	}
	return eachAs(ctx, c, sliceKind, "", func(slice *resourceapi.ResourceSlice) {
		_, pool, _ := strings.Cut(slice.Spec.Pool.Name, "/")
		for i, class := range classes {
			if pools[pool] && p.selecting[pool] == "" && selectsAny(ctx, selectors[i], slice) {
				p.selecting[pool] = "the DeviceClass " + class.Name
			}
		}
	})
}

func selectsAny(ctx context.Context, selector supply.Selector, slice *resourceapi.ResourceSlice) bool {
	return slices.ContainsFunc(slice.Spec.Devices, func(d resourceapi.Device) bool {
		matches, _ := selector.Matches(ctx, slice, &d)
		return matches
	})
}
