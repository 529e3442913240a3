// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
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
	return p.claimOn(u, c)
}

// claimOn is [poolUsers.of] for the claims that have a device.
func (p *poolUsers) claimOn(u *use, c *config) string {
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

// readClasses finds the classes that select a device of one of the network's pools, or could if the pool had devices.
func (p *poolUsers) readClasses(ctx context.Context, c *Cluster, network string) error {
	pools, drivers := map[string]poolConfig{}, []string{}
	for _, config := range p.configs {
		if u := config.uses[network]; u != nil {
			pools[u.Pool], drivers = u.newPool(u.Pool), append(drivers, config.spec.DriverName)
		}
	}
	selectors := map[string]supply.Selector{}
	err := eachAs(ctx, c, classKind, "", func(class *resourceapi.DeviceClass) {
		if !wasCreatedHere(class) {
			selectors[class.Name] = supply.NewSelector(sorted(drivers), class)
		}
	})
	if err != nil || len(selectors) == 0 {
		return err
	}
	published := map[string][]*resourceapi.ResourceSlice{}
	err = eachAs(ctx, c, sliceKind, "", func(slice *resourceapi.ResourceSlice) {
		if _, pool, _ := strings.Cut(slice.Spec.Pool.Name, "/"); pools[pool].Filter != nil && len(slice.Spec.Devices) > 0 {
			published[pool] = append(published[pool], slice)
		}
	})
	for _, class := range slices.Sorted(maps.Keys(selectors)) {
		for name, pool := range pools {
			if p.selecting[name] == "" && selectors[class].Needs(ctx, pool, published[name]) {
				p.selecting[name] = "the DeviceClass " + class
			}
		}
	}
	return err
}
