// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// part is something that a network can add to a config. The values are stored.
type part string

const (
	partConfig    part = "config"
	partManagers  part = "deviceManagerConfigs"
	partManager   part = "manager"
	partNIC       part = "nic"
	partVFCount   part = "vfCount"
	partMTU       part = "mtu"
	partPool      part = "pool"
	partAttribute part = "attribute"
)

// use records how a network uses a config.
type use struct {
	port
	Pool string `json:"pool"`
	// Added lists the parts that go with this network, unless another network still needs them.
	Added []part `json:"added,omitempty"`
}

// attributeOf returns the attribute that marks the pools of a network with a node selector. A DeviceClass cannot select
// nodes, and other nodes can have a pool of the same name.
func attributeOf(network string) string {
	return shorten("network_"+strings.ReplaceAll(network, "-", "_"), 32)
}

// addition is what a network needs in one config.
type addition struct {
	*request
	pool string
	// inGroup is true if the config can also manage nodes that the network does not select.
	inGroup bool
	// pfSelector is the entry of pfSelectors that configures the PF, or nil. An entry in ifaces would override it.
	pfSelector *v2alpha1.SRIOVPFSelector
	// unmanaged is that field of a new pool.
	unmanaged *bool
	netRaw    netRaw
}

// missing returns the parts that the config lacks. It returns an error if an existing setting would have to change.
func (a addition) missing(spec *configSpec) (parts []part, err error) {
	need := func(p part, isMissing bool) {
		if isMissing {
			parts = append(parts, p)
		}
	}
	manager, pool := sectionOf(spec, a.Manager), findPool(spec, a.pool)
	if manager != nil && !manager.enabled {
		return nil, fmt.Errorf("it turns the device manager %s off; set enabled: true, or remove that section", a.Manager)
	}
	if a.PublishPFs && pool != nil && pool.Publish != v2alpha1.PublishPFs {
		return nil, fmt.Errorf("its pool %s publishes each VF, and other networks may rely on that; omit --publish-pfs, "+
			"or set publish: PFs in that pool", a.pool)
	}
	if a.bindsNICs() && pool != nil && !pool.AllowVFIO {
		return nil, fmt.Errorf("its pool %s does not allow vfio-pci for physical NICs; set allowVFIO: true in that pool", a.pool)
	}
	if a.AllowSharedRDMA && pool != nil && !pool.AllowSharedRDMA {
		return nil, errPoolLacks(a.pool, "allowSharedRDMA: true in that pool")
	}
	if a.PolicyRouted && pool != nil && (pool.Filter == nil || !pool.Filter.PolicyRouted) {
		return nil, errPoolLacks(a.pool, "policyRouted: true in that pool's filter")
	}
	need(partManagers, spec.DeviceManagerConfigs == nil)
	need(partManager, manager == nil)
	isListed := manager != nil && slices.Contains(manager.nics, a.NIC)
	switch {
	case a.port().IsParent():
		need(partNIC, !isListed)
		err = a.checkParent(spec)
	case a.pfSelector != nil:
		if a.VFs != 0 && a.VFs != a.pfSelector.VfCount || a.MTU > a.pfSelector.MTU {
			err = fmt.Errorf("an entry of its pfSelectors configures %s; set vfCount and mtu there", a.NIC)
		}
	case a.Manager == devicekind.SRIOV:
		// Even without settings, an entry makes the agent check the PF's name.
		need(partNIC, !isListed && (a.VFs != 0 || a.MTU != 0 || pool == nil && len(pfSelectors(spec)) == 0))
		pf := cmp.Or(findPF(spec, a.NIC), &v2alpha1.SRIOVDeviceConfig{})
		need(partVFCount, a.VFs != 0 && pf.VfCount == 0)
		need(partMTU, a.MTU != 0 && pf.MTU == 0)
		err = a.checkPF(pf)
	}
	need(partPool, pool == nil || a.netRaw == netRawGranted && pool.PodCapabilities == v2alpha1.CapabilitiesNone)
	need(partAttribute, !a.selector.Empty() && (pool == nil || pool.Attributes[attributeOf(a.Name)] == ""))
	return parts, err
}

// errPoolLacks refuses to widen an existing pool, because that would also concern its other networks.
func errPoolLacks(pool, setting string) error {
	return fmt.Errorf("its pool %s exists already; set %s, or first delete the networks that have created it", pool, setting)
}

func (a addition) checkPF(pf *v2alpha1.SRIOVDeviceConfig) error {
	switch {
	case a.VFs != 0 && pf.VfCount != 0 && pf.VfCount != a.VFs:
		return fmt.Errorf("it gives %s %d VFs; omit --vfs to share them, or change its vfCount", a.NIC, pf.VfCount)
	case pf.MTU != 0 && pf.MTU < a.MTU:
		return fmt.Errorf("it gives %s the MTU %d; lower --mtu, or raise its mtu", a.NIC, pf.MTU)
	}
	return nil
}

// checkParent refuses an existing entry that cannot provide the network.
func (a addition) checkParent(spec *configSpec) error {
	m := cmp.Or(spec.DeviceManagerConfigs, &managerConfigs{})
	if m.Macvlan != nil && a.Manager == devicekind.Macvlan {
		for _, p := range m.Macvlan.Ifaces {
			if p.ParentIfName == a.NIC && p.Count == 0 {
				return fmt.Errorf("it allows no subinterface of %s; raise that entry's count", a.NIC)
			}
		}
	}
	if m.IPvlan != nil && (a.DHCP || a.VLAN != 0) {
		for _, p := range m.IPvlan.Parents {
			if p.IfName == a.NIC && p.Mode == "L3" {
				return fmt.Errorf("it uses %s for ipvlan in mode L3, which supports neither --dhcp nor --vlan", a.NIC)
			}
		}
	}
	return nil
}

// write adds parts to a spec, together with whatever contains them.
func (a addition) write(spec *configSpec, parts []part) {
	for _, p := range parts {
		switch p {
		case partManager:
			blueprint.Enable(managersOf(spec), a.Manager)
		case partNIC:
			if a.port().IsParent() {
				blueprint.AddParent(managersOf(spec), a.Manager, blueprint.Parent{IfName: a.NIC})
			} else {
				ensurePF(spec, a.NIC)
			}
		case partVFCount:
			ensurePF(spec, a.NIC).VfCount = a.VFs
		case partMTU:
			ensurePF(spec, a.NIC).MTU = a.MTU
		case partPool:
			pool, filled := ensurePool(spec, a.pool), a.port().newPool(a.pool)
			if filled.Attributes = pool.Attributes; a.PublishPFs {
				filled.Publish = v2alpha1.PublishPFs
			}
			filled.Unmanaged, filled.AllowVFIO = a.unmanaged, a.bindsNICs()
			filled.AllowSharedRDMA, filled.Filter.PolicyRouted = a.AllowSharedRDMA, a.PolicyRouted
			if a.netRaw.isRefused() {
				filled.PodCapabilities = v2alpha1.CapabilitiesNone
			}
			*pool = filled
		case partAttribute:
			pool := ensurePool(spec, a.pool)
			if pool.Attributes == nil {
				pool.Attributes = map[string]v2alpha1.PoolAttribute{}
			}
			pool.Attributes[attributeOf(a.Name)] = "true"
		}
	}
}

// groupIn returns the existing node group to which the network adds, or nil.
func (a addition) groupIn(c *config) *group {
	if !a.inGroup {
		return nil
	}
	return c.groupOf(a.selector)
}

// applyTo adds what is missing to a config, and records it. It reports whether the config needs to be written.
func (a addition) applyTo(c *config) (changed bool, err error) {
	g := a.groupIn(c)
	spec, err := c.specWith(g)
	if err != nil {
		return false, err
	}
	parts, err := a.missing(spec)
	if err != nil {
		return false, fmt.Errorf("cannot add to %s: %w", c, err)
	}
	if c.isNew() {
		parts = append(parts, partConfig)
	}
	if len(parts) == 0 && (c.uses[a.Name] != nil || len(c.uses) == 0 || c.owner() != "") {
		return false, nil
	}
	return true, a.add(c, parts)
}

// add writes and records parts in the config's spec or in its node group.
func (a addition) add(c *config, parts []part) (err error) {
	a.shareVFs(c)
	if !a.inGroup || len(parts) == 0 {
		a.write(&c.spec, parts)
		a.record(&c.layer, parts...)
		return c.dropCopiesOf(a.pool)
	}
	a.record(&c.layer) // The group builds on the spec.
	g := a.groupIn(c)
	if g == nil {
		if g, err = c.addGroup(a.selector); err != nil {
			return err
		}
		a.record(&g.layer, partConfig)
	}
	// A patch repeats the sections that contain its parts. The caller has checked for the errors of missing.
	before, _ := a.missing(&g.spec)
	a.write(&g.spec, parts)
	after, _ := a.missing(&g.spec)
	repeated := slices.DeleteFunc(before, func(p part) bool { return p == partPool || slices.Contains(after, p) })
	a.record(&g.layer, append(repeated, parts...)...)
	return g.save()
}

// shareVFs records a network that was created without --vfs as a user of each node group that may create VFs of its PF
// on its nodes. The group then keeps those VFs when the network that asked for them is deleted.
func (a addition) shareVFs(c *config) {
	for _, g := range c.groups {
		if a.Manager == devicekind.SRIOV && a.VFs == 0 && len(g.uses) > 0 && findPF(&g.spec, a.NIC) != nil &&
			!areDisjoint(g.selector, a.selector) {
			a.record(&g.layer)
		}
	}
}

func (a addition) record(l *layer, parts ...part) {
	u := cmp.Or(l.uses[a.Name], &use{port: a.port(), Pool: a.pool})
	u.Added = slices.Compact(slices.Sorted(slices.Values(append(u.Added, parts...))))
	l.uses[a.Name] = u
}
