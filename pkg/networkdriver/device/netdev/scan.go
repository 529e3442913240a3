// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// scan finds all NICs and gives a reason for each one that it skips.
func (m *Manager) scan() (types.Snapshot, error) {
	links, view, err := m.readHost(m.nodeIPs())
	if err != nil {
		return types.Snapshot{}, err
	}
	cards, linkless, err := m.sysfs.cards()
	if err != nil {
		return types.Snapshot{}, err
	}
	m.lastCards.Store(&cards)
	var s types.Snapshot
	for _, addr := range linkless {
		if dev, reason := m.scanLinkless(addr); reason != "" {
			s.Skipped = append(s.Skipped, types.Skipped{Device: device.PCIName(addr), Reason: reason})
		} else {
			s.Devices = append(s.Devices, dev)
		}
	}
	for _, c := range cards {
		dev := m.device(c)
		if reason := m.skipReason(c, dev, links, view); reason != "" {
			s.Skipped = append(s.Skipped,
				types.Skipped{Device: dev.name(), Reason: reason, WantedBy: device.WantedBy(dev.Info(), m.pools)})
			continue
		}
		s.Devices = append(s.Devices, dev)
	}
	s.Skipped = append(s.Skipped, m.virtual(links)...)
	m.managers.Report(Type.String(), m.cardsInUse(s.Devices, cards, links, view)...)
	return s, nil
}

// skipReason returns why the NIC is not published, or "". It also completes dev with the data of its interface.
func (m *Manager) skipReason(c card, dev *NIC, links []netlink.Link, view *hostnet.View) string {
	if c.rdmaOnly {
		return refuseWithVFs(c)
	}
	var found []netlink.Link
	for _, l := range links {
		if c.id.Matches(l) {
			found = append(found, l)
		}
	}
	prepared := m.node.Prepared != nil && m.node.Prepared(dev.name())
	switch {
	case len(found) > 1:
		return fmt.Sprintf("it has several interfaces, %s and %s, which cannot be published separately", found[0].Attrs().Name, found[1].Attrs().Name)
	case len(found) == 0 && prepared:
		return "" // the interface is in a pod
	case len(found) == 0:
		return "its interface is not in the host's network namespace"
	}
	if reason := m.refuse(c, found[0].Attrs(), view.Need); reason != "" {
		return reason + m.blameManager(c, found[0].Attrs(), view)
	}
	if prepared {
		// A NIC that has returned from a pod lacks its routes until it is released, and the release causes no link
		// event. Keep the attributes that the NIC had when it was allocated.
		return ""
	}
	if m.inSwitchdevMode(c.addr) {
		return fmt.Sprintf("its interface %s is the uplink of an embedded switch in switchdev mode, and must stay on the host",
			found[0].Attrs().Name)
	}
	if reason := refuseLoss(found[0].Attrs(), view); reason != "" {
		return reason
	}
	m.describe(dev, found[0])
	dev.PolicyRouted = view.Reason(found[0].Attrs().Index) != ""
	if dev.PolicyRouted && !m.node.Selected(dev) {
		return fmt.Sprintf("its interface %s carries a default route of a policy table, and no matching pool sets policyRouted", dev.KernelIfaceName)
	}
	if !m.allowsVFIO(dev) {
		return ""
	}
	if err := m.checkInterface(c, found[0].Attrs(), view); err != nil { // The scheduler must not choose such a NIC.
		return fmt.Sprintf("its interface %s is in a pool with allowVFIO, but %v", dev.KernelIfaceName, err)
	}
	dev.isBindable = true
	return ""
}

// refuse returns why a NIC must not leave the host, or "". need is a method of [hostnet.View].
func (m *Manager) refuse(c card, link *netlink.LinkAttrs, need func(index int) string) string {
	switch reason := need(link.Index); {
	case len(m.nodeIPs()) == 0:
		return "the Node has no address in its status yet, so any interface could be the node's own"
	case reason != "":
		return fmt.Sprintf("its interface %s is part of the node's own network: it %s", link.Name, reason)
	case c.vfs > 0:
		return fmt.Sprintf("its interface %s has %d VFs, which would lose their physical function", link.Name, c.vfs)
	case m.selectedForVFs(c, namesOf(link)):
		return fmt.Sprintf("its interface %s is selected as an SR-IOV PF (deviceManagerConfigs.sriov.pfSelectors)", link.Name)
	}
	for _, name := range append(namesOf(link), link.Alias) { // A parent can be named by its alias.
		switch {
		case m.config.needed[name] != "":
			return fmt.Sprintf("its interface %s %s", name, m.config.needed[name])
		case m.node.Shared != nil && slices.ContainsFunc(device.ParentsOn(name), m.node.Shared):
			return fmt.Sprintf("pods have links on its interface %s", name) // the host cannot see those links
		}
	}
	return ""
}

// namesOf returns the names by which a configuration can refer to a link.
func namesOf(link *netlink.LinkAttrs) []string { return append([]string{link.Name}, link.AltNames...) }

// refuseLoss returns what the node would lose permanently if the NIC went to a pod, or "".
func refuseLoss(link *netlink.LinkAttrs, view *hostnet.View) string {
	if view.Losses[link.Index] == "" {
		return ""
	}
	return problem.Sprintf("the configuration of its interface %s could not be restored after a pod: it %s",
		link.Name, view.Losses[link.Index]).
		Fix("remove that to use the NIC")
}

// refuseWithVFs returns why a card that has VFs must not go to a pod, or "".
func refuseWithVFs(c card) string {
	if c.vfs > 0 {
		return fmt.Sprintf("it has %d VFs, which would lose their physical function", c.vfs)
	}
	return ""
}

// devlinkSwitchdev reports whether a PF is in switchdev mode, in which its interface cannot change namespace
// (mlx5e_fix_features). Without VFs, sysfs does not show the mode.
func (m *Manager) devlinkSwitchdev(addr string) bool {
	if !m.sysfs.isPF(addr) {
		return false
	}
	card, err := netlink.DevLinkGetDeviceByName("pci", addr) // fails if the driver has no devlink
	return err == nil && card.Attrs.Eswitch.Mode == "switchdev"
}

// virtual returns a skip reason for each virtual interface that a pool of physical NICs names.
func (m *Manager) virtual(links []netlink.Link) (skipped []types.Skipped) {
	for _, l := range links {
		name := l.Attrs().Name
		kind := l.Type()
		if kind == "device" {
			continue
		}
		isNamed := func(wanted string) bool { return slices.Contains(namesOf(l.Attrs()), wanted) }
		for _, p := range m.pools() {
			if p.Filter != nil && slices.Contains(p.Filter.DeviceManagers, Type.String()) &&
				slices.ContainsFunc(p.Filter.IfNames, isNamed) {
				skipped = append(skipped, types.Skipped{Device: name, Reason: fmt.Sprintf("it is a link of kind %s and not a hardware device: "+
					"the kernel would refuse to move it, or delete it with the pod", kind)})
				break
			}
		}
	}
	return skipped
}

// device returns an unprepared device with everything that is known without the card's interface.
func (m *Manager) device(c card) *NIC {
	d := &NIC{Addr: c.addr, Vendor: c.vendor, DeviceID: c.deviceID, Driver: c.driver, id: c.id, manager: m}
	d.linkType = c.linkType
	d.rdmaOnly = c.rdmaOnly
	d.LinkSpeed = m.speeds.Observe(c.addr, 0)
	d.PCIeRoot, d.NUMANode = device.Topology(string(m.sysfs), c.addr)
	d.rdma, _ = m.rdma.Of(c.addr, "")
	d.iommuGroup, _ = m.binder().Group(c.addr)
	return d
}

// describe adds the data of the NIC's interface on the host.
func (m *Manager) describe(d *NIC, link netlink.Link) {
	state := nic.Read(link)
	d.KernelIfaceName = state.Name
	d.MTU = state.MTU
	d.MAC = state.MAC
	d.altNames = state.AltNames
	d.LinkSpeed = m.speeds.Observe(d.Addr, nicsysfs.Speed(filepath.Join(string(m.sysfs), "class/net", state.Name)))
	d.rdma, _ = m.rdma.Of(d.Addr, state.Name)
}
