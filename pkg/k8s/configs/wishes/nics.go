// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem"
)

type managerConfigs = v2alpha1.CiliumNetworkDriverDeviceManagerConfig

// section is the configuration of one device manager, in a form that is the same for all of them.
type section struct {
	enabled bool
	// nics are the parents or PFs that it lists.
	nics []string
}

// sectionOf returns nil if the spec does not have the device manager, or if no wish can name that manager.
func sectionOf(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, manager string) *section {
	switch m := cmp.Or(spec.DeviceManagerConfigs, &managerConfigs{}); {
	case manager == devicekind.SRIOV && m.SRIOV != nil:
		return newSection(m.SRIOV.Enabled, slices.Concat(m.SRIOV.Ifaces, m.SRIOV.Wished),
			func(pf v2alpha1.SRIOVDeviceConfig) string { return pf.IfName })
	case manager == devicekind.Macvlan && m.Macvlan != nil:
		return newSection(m.Macvlan.Enabled, m.Macvlan.AllParents(), func(p v2alpha1.MacvlanParent) string { return p.IfName })
	case manager == devicekind.IPvlan && m.IPvlan != nil:
		return newSection(m.IPvlan.Enabled, m.IPvlan.Parents, func(p v2alpha1.IPvlanParent) string { return p.IfName })
	case manager == devicekind.Bridge && m.Bridge != nil:
		return newSection(m.Bridge.Enabled, m.Bridge.Parents, func(p v2alpha1.BridgeParent) string { return p.IfName })
	case manager == devicekind.Netdev && m.Netdev != nil:
		s := &section{enabled: m.Netdev.Enabled}
		for _, pool := range spec.Pools {
			if (poolfilter.Port{Manager: devicekind.Netdev}).In(pool.Filter) != poolfilter.Excludes {
				s.nics = append(s.nics, pool.Filter.IfNames...)
			}
		}
		return s
	}
	return nil
}

func newSection[Entry any](enabled bool, entries []Entry, nameOf func(Entry) string) *section {
	s := &section{enabled: enabled}
	for _, e := range entries {
		s.nics = append(s.nics, nameOf(e))
	}
	return s
}

// portsOf returns the NICs that the enabled device managers of a spec use by name.
func portsOf(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) (ports []poolfilter.Port) {
	for _, manager := range []string{devicekind.Macvlan, devicekind.IPvlan, devicekind.Bridge, devicekind.SRIOV, devicekind.Netdev} {
		if s := sectionOf(spec, manager); s != nil && s.enabled {
			for _, nic := range s.nics {
				ports = append(ports, poolfilter.Port{Manager: manager, NIC: nic})
			}
		}
	}
	return ports
}

// Names returns the names of NICs that [NodeFacts.NICs] should have for the config.
func Names(config *nodeConfig) []string {
	names := []string{v2alpha1.DefaultParent}
	for _, port := range portsOf(&config.Spec) {
		names = append(names, port.NIC)
	}
	for _, pool := range config.Spec.Pools {
		names = append(names, poolfilter.NICs(cmp.Or(pool.Filter, &filter{}))...)
	}
	for i := range config.Wishes {
		names = append(names, PortOf(&config.Wishes[i]).NIC)
		names = append(names, config.Wishes[i].OtherIfNames...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addNIC enables the port's device manager, and gives it the parent or the PF.
func (m *Merged) addNIC(o *Outcome, port poolfilter.Port, spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) error {
	if s := sectionOf(spec, port.Manager); s != nil && !s.enabled {
		return problem.Errorf("the node's config turns the device manager %s off", port.Manager).
			Fix("set enabled: true there, or remove that section")
	}
	spec.DeviceManagerConfigs = cmp.Or(spec.DeviceManagerConfigs, &managerConfigs{})
	all := spec.DeviceManagerConfigs
	w := o.Wish.DeviceChoice.DeepCopy()
	blueprint.Enable(all, port.Manager)
	need := m.node.need(port)
	switch {
	case w.SRIOV != nil:
		w.SRIOV.IfName = port.NIC
		addPF(o, all.SRIOV, *w.SRIOV, need)
	case w.Macvlan != nil:
		w.Macvlan.IfName = port.NIC
		w.Macvlan.Links = max(w.Macvlan.Links, need)
		if i := slices.IndexFunc(all.Macvlan.Ifaces, func(p v2alpha1.MacvlanDeviceConfig) bool { return p.ParentIfName == port.NIC }); i >= 0 && all.Macvlan.Ifaces[i].Count > 0 {
			return m.shareParent(o, port, parent{&all.Macvlan.Ifaces[i].Mode, &all.Macvlan.Ifaces[i].Count, new(false)}, macvlan(w.Macvlan))
		}
		if i := slices.IndexFunc(all.Macvlan.Parents, func(p v2alpha1.MacvlanParent) bool { return p.IfName == port.NIC }); i >= 0 {
			return m.shareParent(o, port, macvlan(&all.Macvlan.Parents[i]), macvlan(w.Macvlan))
		}
		all.Macvlan.Parents = append(all.Macvlan.Parents, *w.Macvlan)
	case w.IPvlan != nil:
		w.IPvlan.IfName = port.NIC
		w.IPvlan.Links = max(w.IPvlan.Links, need)
		if i := slices.IndexFunc(all.IPvlan.Parents, func(p v2alpha1.IPvlanParent) bool { return p.IfName == port.NIC }); i >= 0 {
			return m.shareParent(o, port, ipvlan(&all.IPvlan.Parents[i]), ipvlan(w.IPvlan))
		}
		all.IPvlan.Parents = append(all.IPvlan.Parents, *w.IPvlan)
	case w.Bridge != nil:
		w.Bridge.IfName = port.NIC
		w.Bridge.Links = max(w.Bridge.Links, need)
		if i := slices.IndexFunc(all.Bridge.Parents, func(p v2alpha1.BridgeParent) bool { return p.IfName == port.NIC }); i >= 0 {
			return m.shareParent(o, port, bridge(&all.Bridge.Parents[i]), bridge(w.Bridge))
		}
		all.Bridge.Parents = append(all.Bridge.Parents, *w.Bridge)
	}
	if w.SharesParentRDMA() && !isWished(spec, o.Pool) {
		return errRDMA(port)
	}
	return nil
}

// parent points into the entry of a parent of any kind.
type parent struct {
	mode  *string
	links *int32
	rdma  *bool
}

func macvlan(p *v2alpha1.MacvlanParent) parent { return parent{&p.Mode, &p.Links, &p.RDMA} }
func ipvlan(p *v2alpha1.IPvlanParent) parent   { return parent{&p.Mode, &p.Links, &p.RDMA} }

func bridge(p *v2alpha1.BridgeParent) parent {
	return parent{new(fmt.Sprint("create: ", p.Create)), &p.Links, new(false)}
}

// shareParent adds a wish to the entry that its parent has already.
func (m *Merged) shareParent(o *Outcome, port poolfilter.Port, has, wants parent) error {
	isWritten := m.isWritten(port)
	// A wish cannot leave the mode unset, so its default yields to a config.
	isDefault := slices.Contains([]string{"bridge", "L2", "create: false"}, *wants.mode)
	switch {
	case *has.mode != *wants.mode && !(isWritten && isDefault):
		return problem.Errorf("%s uses %s with the mode %q, not %q", m.authorOf(port), port.NIC, *has.mode, *wants.mode).
			Fix("use the same mode, or choose another NIC")
	case *wants.rdma && !*has.rdma && (isWritten || !isWished(m.Spec, o.Pool)):
		return errRDMA(port)
	case !isWritten:
		*has.links = max(*has.links, *wants.links)
		*has.rdma = *has.rdma || *wants.rdma
	case *has.mode != *wants.mode:
		o.warnf("the node's config gives %s the mode %q", port.NIC, *has.mode)
	case *has.links < *wants.links && *wants.links != v2alpha1.NetworkLinks:
		o.warnf("the node's config limits %s to %d links", port.NIC, *has.links)
	}
	return nil
}

func isWished(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, pool string) bool {
	return slices.ContainsFunc(spec.Pools, func(p poolConfig) bool { return p.PoolName == pool && p.Wished })
}

// errRDMA refuses to share a parent's RDMA device where that would also widen what the config allows.
func errRDMA(port poolfilter.Port) error {
	return problem.Errorf("the node's config has the parent %s or its pool, and does not share its RDMA device", port.NIC).
		Fix("list that parent there with rdma: true")
}

// addPF gives the PF the largest count and MTU of its wishes. The SR-IOV manager lets the written entries win, because
// only it knows which PFs their selectors match.
func addPF(o *Outcome, sriov *v2alpha1.SRIOVDeviceManagerConfig, wants v2alpha1.SRIOVDeviceConfig, need int32) {
	for _, written := range sriov.Ifaces {
		switch {
		case written.IfName != wants.IfName:
		case written.VfCount != 0 && written.VfCount < wants.VfCount:
			o.warnf("the node's config gives %s only %d VFs", wants.IfName, written.VfCount)
		case written.MTU != 0 && written.MTU < wants.MTU:
			o.warnf("the node's config gives %s only the MTU %d", wants.IfName, written.MTU)
		}
	}
	wants.VfCount = max(wants.VfCount, need)
	i := slices.IndexFunc(sriov.Wished, func(pf v2alpha1.SRIOVDeviceConfig) bool { return pf.IfName == wants.IfName })
	if i < 0 {
		sriov.Wished = append(sriov.Wished, wants)
		return
	}
	has := &sriov.Wished[i]
	if has.Resize != "" && wants.Resize != "" && has.Resize != wants.Resize {
		o.warnf("resize has no effect, because another network sets %s for %s", has.Resize, has.IfName)
	}
	has.VfCount = max(has.VfCount, wants.VfCount)
	has.MTU = max(has.MTU, wants.MTU)
	has.Resize = cmp.Or(has.Resize, wants.Resize)
}
