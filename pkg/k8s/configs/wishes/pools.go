// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/problem"
)

// coverage is [poolfilter.Port.In] for each name that the filter may have for the port's NIC.
func (m *Merged) coverage(port poolfilter.Port, pool poolConfig) poolfilter.Coverage {
	best := port.In(pool.Filter)
	if best == poolfilter.NamesOthers {
		for _, name := range poolfilter.NICs(pool.Filter) {
			if alias := (poolfilter.Port{Manager: port.Manager, NIC: name}); m.node.samePort(alias, port) {
				best = max(best, alias.In(pool.Filter))
			}
		}
	}
	return best
}

// addPool finds or adds the pool for the port's devices.
func (m *Merged) addPool(o *Outcome, port poolfilter.Port, spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) error {
	if err := m.checkCapture(o, port); err != nil {
		return err
	}
	var pool *poolConfig
	for i, p := range spec.Pools {
		if m.coverage(port, p) >= poolfilter.Includes && (pool == nil || p.PoolName < pool.PoolName) {
			pool = &spec.Pools[i]
		}
	}
	if pool == nil {
		added := Pool(&o.Wish)
		*port.Names(added.Filter) = []string{port.NIC}
		named := func(name string) int {
			return slices.IndexFunc(spec.Pools, func(p poolConfig) bool { return p.PoolName == name })
		}
		if i := named(added.PoolName); i >= 0 && m.coverage(port, spec.Pools[i]) == poolfilter.MayInclude {
			pool = &spec.Pools[i]
		} else {
			if i >= 0 {
				added.PoolName = "wish-" + o.Wish.Key // The name belongs to the pool of other devices.
			}
			spec.Pools = append(spec.Pools, added)
			pool = &spec.Pools[len(spec.Pools)-1]
		}
	}
	o.Pool = pool.PoolName
	if !pool.Wished {
		return useWritten(o, pool)
	}
	m.share(o, pool)
	return nil
}

// checkCapture refuses a wish whose new devices would enter a pool that was written for others, and so reach its users.
func (m *Merged) checkCapture(o *Outcome, port poolfilter.Port) error {
	isNewManager := sectionOf(m.written, port.Manager) == nil
	addsDevices := (port.IsParent() || (o.Wish.SRIOV != nil && o.Wish.SRIOV.VfCount > 0)) && !m.isWritten(port)
	for _, pool := range m.written.Pools {
		switch {
		case port.In(pool.Filter) < poolfilter.MayInclude, len(*port.Names(pool.Filter)) > 0, pool.PoolName == o.Wish.Pool:
		case isNewManager && len(pool.Filter.DeviceManagers) == 0:
			return problem.Errorf("the pool %s would also get the devices of the manager %s", pool.PoolName, port.Manager).
				Fix("list deviceManagers in that pool's filter, or accept that with device.pool: %s", pool.PoolName)
		case addsDevices && len(pool.Filter.PciAddrs)+len(pool.Filter.PfPciAddrs)+len(pool.Filter.IfNames) == 0:
			return problem.Errorf("the pool %s would also offer %s to its other users", pool.PoolName, port.NIC).
				Fix("first narrow that pool's filter to its NICs, or accept that with device.pool: %s (--pool)", pool.PoolName)
		}
	}
	return nil
}

// share adds a wish to the pool of its NIC. The agent grants VFIO and shared RDMA by each claim's own network, so the
// pool's fields only decide what it publishes and reports.
func (m *Merged) share(o *Outcome, pool *poolConfig) {
	w := &o.Wish
	if has := cmp.Or(pool.Publish, v2alpha1.PublishVFs); w.Publish != "" && w.Publish != has {
		o.warnf("device.publish has no effect, because another network of %s publishes %s", o.Port.NIC, has)
	}
	pool.AllowVFIO = pool.AllowVFIO || w.AllowVFIO
	pool.AllowSharedRDMA = pool.AllowSharedRDMA && w.AllowSharedRDMA
	pool.Filter.PolicyRouted = pool.Filter.PolicyRouted || w.PolicyRouted
	if w.SRIOV != nil && max(w.SRIOV.VfCount, m.node.need(o.Port)) > 0 {
		pool.Unmanaged = new(true)
	}
}

// useWritten checks that a pool which someone has written can serve the wish as it is.
func useWritten(o *Outcome, pool *poolConfig) error {
	w := &o.Wish
	switch {
	case pool.Mode == v2alpha1.ModeAllocateOnly:
		return problem.Errorf("the pool %s leaves the NIC's devices to a CNI plugin", pool.PoolName).
			Fix("change its mode to %s", v2alpha1.ModeAttach)
	case w.AllowVFIO && !pool.AllowVFIO:
		return problem.Errorf("the pool %s does not allow vfio-pci for physical NICs", pool.PoolName).
			Fix("set allowVFIO: true in that pool")
	}
	for _, setting := range []struct {
		name    string
		differs bool
	}{
		{"publish", w.Publish != "" && w.Publish != cmp.Or(pool.Publish, v2alpha1.PublishVFs)},
		{"allowSharedRDMA", w.AllowSharedRDMA && !pool.AllowSharedRDMA},
		{"policyRouted", w.PolicyRouted && !pool.Filter.PolicyRouted},
		{"podCapabilities", rank(w.PodCapabilities) > rank(capabilitiesOf(pool, o.Port))},
	} {
		if setting.differs {
			o.warnf("device.%s has no effect, because the pool %s of the node's config decides it", setting.name, pool.PoolName)
		}
	}
	return nil
}

func (o *Outcome) warnf(format string, args ...any) {
	if o.Warning == "" {
		o.Warning = fmt.Sprintf(format, args...)
	}
}

func rank(capabilities string) int {
	return slices.Index([]string{v2alpha1.CapabilitiesNone, v2alpha1.CapabilitiesNetRaw, v2alpha1.CapabilitiesNetAdmin}, capabilities)
}

// capabilitiesOf returns the podCapabilities of a pool that attaches devices, or their default for the port.
func capabilitiesOf(pool *poolConfig, port poolfilter.Port) string {
	switch {
	case port.RefusesNetRaw(pool):
		return v2alpha1.CapabilitiesNone
	case port.IsParent():
		return cmp.Or(pool.PodCapabilities, v2alpha1.CapabilitiesNetRaw)
	}
	return cmp.Or(pool.PodCapabilities, v2alpha1.CapabilitiesNetAdmin)
}
