// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Serves reports whether the networks with a wish can use a device of the pool.
func Serves(m *wishes.Merged, o *wishes.Outcome, pool string, d types.Device) bool {
	return o.Skipped == "" && d.Match(o.Devices) &&
		!slices.ContainsFunc(m.Spec.Pools, func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
			return p.PoolName == pool && p.Mode == v2alpha1.ModeAllocateOnly
		})
}

// withMarks returns a pool's attributes with those of the wishes that a device serves. m may be nil.
func withMarks(own Attributes, m *wishes.Merged, pool string, d types.Device) Attributes {
	if m == nil || len(m.Outcomes) == 0 {
		return own
	}
	all := make(Attributes, len(own)+1)
	maps.Copy(all, own)
	for i := range m.Outcomes {
		if o := &m.Outcomes[i]; Serves(m, o, pool, d) {
			all[o.Wish.Attribute] = wishes.Marked
		}
	}
	return all
}

// Wishes returns the status of each wish, whose devices nicsOf describes. m may be nil.
func (a Assignment) Wishes(m *wishes.Merged, nicsOf func([]*tables.DRADevice) []v2alpha1.NICStatus,
) (all []v2alpha1.WishStatus) {
	if m == nil {
		return nil
	}
	pools := slices.Sorted(maps.Keys(a))
	for i := range m.Outcomes {
		o := &m.Outcomes[i]
		own := Assignment{}
		s := v2alpha1.WishStatus{Key: o.Wish.Key, Pool: o.Pool, Skipped: o.Skipped, Warning: o.Warning}
		if name := m.IfName(o); name != wishes.PortOf(&o.Wish).NIC {
			s.IfName = name
		}
		for _, pool := range slices.Backward(pools) {
			for _, d := range a[pool] {
				if Serves(m, o, pool, d.Dev) {
					s.Pool = pool
					s.HasDevices = true
					own[""] = append(own[""], d)
				}
			}
		}
		s.PFs = own.PFs()[""]
		s.NICs = nicsOf(own[""])
		all = append(all, s)
	}
	return all
}

// PFsWithWishes is [Assignment.PFs] with the additions of [wishes.PFs]. m may be nil.
func (a Assignment) PFsWithWishes(m *wishes.Merged, prepared ...*tables.DRAAllocation) map[string][]string {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	for pool, pfs := range a.PFs(prepared...) {
		config.Status.Pools = append(config.Status.Pools, v2alpha1.DevicePoolStatus{Name: pool, PFs: pfs})
	}
	config.Status.Wishes = a.Wishes(m, func([]*tables.DRADevice) []v2alpha1.NICStatus { return nil })
	for i := range config.Status.Wishes {
		config.Wishes = append(config.Wishes, m.Outcomes[i].Wish)
	}
	return wishes.PFs(config)
}

// Applied holds the pools of the applied node config.
type Applied struct {
	// Merged is replaced as a whole. It is nil until the first config is applied.
	Merged atomic.Pointer[wishes.Merged]
}

// Get returns the pools.
func (p *Applied) Get() []v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	if merged := p.Merged.Load(); merged != nil {
		return merged.Spec.Pools
	}
	return nil
}

// Attributes returns the attributes that the administrator set for a pool's devices.
func (p *Applied) Attributes(pool string) Attributes {
	return AttributesOf(p.Get())[pool]
}

// Named returns a pool's configuration, or the zero value if the pool is not configured.
func (p *Applied) Named(pool string) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	for _, c := range p.Get() {
		if c.PoolName == pool {
			return c
		}
	}
	return v2alpha1.CiliumNetworkDriverDevicePoolConfig{}
}

// ClaimParameters implements admission.Pools.
func (p *Applied) ClaimParameters(pool string) (string, bool) {
	c := p.Named(pool)
	return c.Claims, c.PoolName != ""
}

// AllocateOnly implements admission.Pools.
func (p *Applied) AllocateOnly(pool string) bool {
	return p.Named(pool).Mode == v2alpha1.ModeAllocateOnly
}

// Of implements admission.Pools.
func (p *Applied) Of(device *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string {
	return Of(device, rows, p.Get())
}
