// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"cmp"
	"errors"
	"fmt"
)

// Send returns why a frame from one VF does not reach another VF once their links have settled, or nil if it does. A
// userspace driver sends with the VF table's address, or else with a random one.
func (n *Node) Send(from, to int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	sender, receiver := n.vfs[from], n.vfs[to]
	if err := errors.Join(n.checkLink(sender), n.checkLink(receiver)); err != nil {
		return err
	}
	source := cmp.Or(sender.entry.MAC, "a random address")
	if sender.link != nil {
		source = sender.link.MAC
	}
	switch a, b := sender.entry, receiver.entry; {
	case a.SpoofCheck && source != a.MAC:
		return fmt.Errorf("the spoof check drops frames from %s, because the VF table has %q", source, a.MAC)
	case receiver.lacksFilter:
		return fmt.Errorf("the PF has no filter for the address of VF %d", to)
	case n.Card.Defect == DropsFrames, n.Card.Defect == DropsPinnedVLAN && a.Pinned && a.VLAN != 0:
		return fmt.Errorf("the card %s", n.Card.Defect)
	case n.Card.Defect == IgnoresVLAN:
	case a.VLAN != b.VLAN || a.QinQ != b.QinQ:
		return fmt.Errorf("the VFs are in VLANs %d and %d", a.VLAN, b.VLAN)
	}
	return nil
}

// Delivers reports whether a frame from the interface with one index reaches that with another index right now. If
// isForFilter is true, the frame is for an address that the receiver has added.
func (n *Node) Delivers(fromIndex, toIndex int, isForFilter bool) bool {
	var from, to *Link
	haveCarriers := false
	n.locked(func() {
		from = n.links[fromIndex]
		to = n.links[toIndex]
		haveCarriers = from != nil && to != nil && n.hasCarrier(from) && n.hasCarrier(to)
	})
	return haveCarriers && n.Send(from.of.id, to.of.id) == nil && (!isForFilter || n.AcceptsMACFilter(to.of.id))
}

// AcceptsMACFilter reports whether the PF would give a VF the frames for another address than its own. In switchdev
// mode, a VF's filters do not reach the switch.
func (n *Node) AcceptsMACFilter(vf int) bool {
	e := n.Entry(vf)
	refuses := n.Card.PinRefusesFilters && e.Pinned && !e.Trust && n.Card.Defect != IgnoresPin
	return !n.Card.InfiniBand && !n.Card.Switchdev && !refuses
}

func (n *Node) checkLink(f *function) error {
	switch {
	case f.driver == "":
		return fmt.Errorf("VF %d has no driver", f.id)
	case f.link != nil && !f.link.Up:
		return fmt.Errorf("the interface of VF %d is down", f.id)
	case f.isKeptDown():
		return fmt.Errorf("the PF keeps the link of VF %d down", f.id)
	case f.representor != nil && f.representor.master == 0:
		return fmt.Errorf("the representor of VF %d is in no switch", f.id)
	}
	return nil
}

// State returns everything about a VF that a claim must restore, by property.
func (n *Node) State(vf int) map[string]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.vfs[vf]
	entry := f.entry
	if !entry.Pinned {
		entry.MAC = "" // a copy of the interface's address, which the PF keeps by itself
	}
	state := map[string]string{"driver": f.driver, "driver_override": f.override, "VF table": fmt.Sprintf("%+v", entry)}
	state["lacks its MAC filter"] = fmt.Sprint(f.lacksFilter)
	if l := f.link; l != nil {
		mac := l.MAC
		if n.Card.InfiniBand {
			mac = mac[ipoibPrefixLen:]
		}
		state["interface"] = fmt.Sprintf("%s in %q, %s, MTU %d, up %t", l.Name, l.Namespace, mac, l.MTU, l.Up)
		n.describeTuning(l.tuning, state)
	}
	if f.rdma != nil {
		device := *f.rdma
		device.verbs = 0                // The kernel chooses it at each bind.
		if device.guid == clearedGUID { // both mean no GUID, and no MAC address leads back to zero
			device.guid = zeroGUID
		}
		state["RDMA device"] = fmt.Sprintf("%+v", device)
	}
	return state
}
