// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"errors"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// removal is the result of taking a network out of a config.
type removal struct {
	// isUnused is true if the config itself is to be deleted.
	isUnused bool
	// kept has the parts that the network has added, and that the config's author may need now.
	kept []part
}

// remove takes a network out of the spec and the node groups. It renders a layer again if nobody has edited it or
// built on it. From any other layer, it removes only the network's attribute and, unless keepsPool says so, its pool.
func (c *config) remove(network string, keepsPool func(*use) bool) (r removal, err error) {
	base := &group{layer: c.layer, selector: labels.Everything()}
	edited := slices.DeleteFunc(append([]*group{base}, c.groups...), (*group).isAsCreated)
	// A group can have the VFs of a pool that the spec has.
	keepsCommonPool := c.uses[network] != nil && keepsPool(c.uses[network])
	removeFrom := func(g *group) (isUnused bool) {
		u := g.uses[network]
		if u == nil {
			return false
		}
		mayNeed := func(other *group) bool {
			hasDevices := func(pool poolConfig) bool { return u.In(pool.Filter) != poolfilter.Excludes }
			// A group can leave it to the spec to enable a device manager.
			return other == g || g == base && sectionOf(&other.spec, u.Manager) != nil ||
				!areDisjoint(other.selector, g.selector) && slices.ContainsFunc(other.spec.Pools, hasDevices)
		}
		keepPool, own := keepsCommonPool || keepsPool(u), g.release(network)
		if keepPool || slices.ContainsFunc(edited, mayNeed) {
			g.removePool(u.Pool, network, !keepPool && slices.Contains(own, partPool))
			r.kept = append(r.kept, u.present(own, &g.spec)...)
		} else {
			g.spec = g.render()
		}
		if g != base {
			err = errors.Join(err, g.save())
		}
		return slices.Contains(own, partConfig) && g.spec.DeviceManagerConfigs == nil && len(g.spec.Pools) == 0
	}
	c.groups = slices.DeleteFunc(slices.Clone(c.groups), removeFrom)
	r.isUnused = removeFrom(base) && len(c.groups) == 0
	c.layer = base.layer
	return r, err
}

// release deletes a network's record, and passes each of its parts to another network that needs it. It returns the
// other parts.
func (l *layer) release(network string) (own []part) {
	u := l.uses[network]
	delete(l.uses, network)
	names := slices.Sorted(maps.Keys(l.uses))
	for _, p := range u.Added {
		if i := slices.IndexFunc(names, func(name string) bool { return l.uses[name].needs(p, u) }); i >= 0 {
			l.uses[names[i]].Added = append(l.uses[names[i]].Added, p)
		} else {
			own = append(own, p)
		}
	}
	return own
}

// needs reports whether this network depends on a part that the other has added.
func (u *use) needs(p part, other *use) bool {
	switch p {
	case partConfig, partManagers:
		return true
	case partManager:
		return u.Manager == other.Manager
	case partNIC, partVFCount, partMTU:
		return u.port == other.port
	case partPool:
		return u.Pool == other.Pool
	}
	return false
}

// removePool removes a network's attribute from a pool, or the whole pool.
func (l *layer) removePool(name, network string, whole bool) {
	pool := findPool(&l.spec, name)
	if pool == nil {
		return
	}
	delete(pool.Attributes, attributeOf(network))
	if len(pool.Attributes) == 0 {
		pool.Attributes = nil
	}
	// The entry of a patch may have had only the attribute.
	if whole || reflect.DeepEqual(*pool, poolConfig{PoolName: name}) {
		l.spec.Pools = slices.DeleteFunc(l.spec.Pools, func(p poolConfig) bool { return p.PoolName == name })
	}
}

// isAsCreated reports whether the layer has exactly what its networks have added.
func (l *layer) isAsCreated() bool {
	rendered, present := l.render(), l.spec.DeepCopy()
	rendered.Default()
	present.Default()
	return equality.Semantic.DeepEqual(&rendered, present)
}

// render returns the spec that the layer's networks produce. The records have no values and no order, so those come
// from the present spec.
func (l *layer) render() configSpec {
	spec := configSpec{DriverName: l.spec.DriverName}
	position := func(network string) int {
		return slices.IndexFunc(l.spec.Pools, func(p poolConfig) bool { return p.PoolName == l.uses[network].Pool })
	}
	networks := slices.SortedFunc(maps.Keys(l.uses), func(a, b string) int { return position(a) - position(b) })
	for _, network := range networks {
		u, a := l.uses[network], addition{request: &request{}}
		pf := cmp.Or(findPF(&l.spec, u.NIC), &v2alpha1.SRIOVDeviceConfig{})
		pool := cmp.Or(findPool(&l.spec, u.Pool), &poolConfig{})
		a.Name, a.Manager, a.NIC, a.pool = network, u.Manager, u.NIC, u.Pool
		a.VFs, a.MTU, a.PublishPFs = pf.VfCount, pf.MTU, pool.Publish == v2alpha1.PublishPFs
		a.unmanaged, a.DPDK = pool.Unmanaged, pool.AllowVFIO
		a.AllowSharedRDMA, a.PolicyRouted = pool.AllowSharedRDMA, pool.Filter != nil && pool.Filter.PolicyRouted
		if u.Manager == devicekind.IPvlan && pool.PodCapabilities == v2alpha1.CapabilitiesNone {
			a.netRaw = netRawRefused
		}
		// A group has only the attributes of a pool that the spec has gained.
		a.write(&spec, slices.DeleteFunc(slices.Clone(u.Added), func(p part) bool { return p == partPool && pool.Filter == nil }))
	}
	return spec
}

// present returns those of a device manager's parts that a spec still has.
func (u *use) present(parts []part, spec *configSpec) []part {
	manager, pf := sectionOf(spec, u.Manager), cmp.Or(findPF(spec, u.NIC), &v2alpha1.SRIOVDeviceConfig{})
	has := map[part]bool{
		partManager: manager != nil, partNIC: manager != nil && slices.Contains(manager.nics, u.NIC),
		partVFCount: pf.VfCount != 0, partMTU: pf.MTU != 0,
	}
	return slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return !has[p] })
}

// describeParts names those parts of a network's device manager that are in a list.
func (u *use) describeParts(parts []part) (names []string) {
	for _, p := range []struct {
		part part
		name string
	}{
		{partManager, "the device manager " + u.Manager}, {partNIC, "the entry for " + u.NIC},
		{partVFCount, "the vfCount of " + u.NIC}, {partMTU, "the mtu of " + u.NIC},
	} {
		if slices.Contains(parts, p.part) {
			names = append(names, p.name)
		}
	}
	return names
}
