// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// A running pod stays on its parent when that is renamed, or loses the alternative name or the alias that the
// configuration uses. Only new pods need the name.

import (
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// podsElsewhere returns the present name of the interface that a parent's pods are on, if that works while the
// interface with the configured name, named, is missing or does not work. Otherwise, it returns "".
func (m *Manager) podsElsewhere(p Parent, named nicInfo, nics map[string]nicInfo) (name string) {
	if named.attrs != nil {
		// The default parent has no configured name, and the executor moves ports to the bridge that has the name.
		if _, faulty := m.kernel.faultOf(named); !faulty || m.kernel.isForBridges() || m.followsDefaultRoute(p, nics) {
			return ""
		}
	}
	h, err := m.kernel.open()
	if err != nil {
		return ""
	}
	defer h.Close()
	below := sharedLinks{}
	device := nameOf(m.kind, p.IfName)
	for s := range m.kernel.eachShare {
		if s.parentDevice != device {
			continue
		}
		parent := s.presentParent(h, below)
		if parent == nil {
			continue
		}
		actual, found := nics[parent.Attrs().Name]
		if !found || actual.attrs == named.attrs {
			return ""
		}
		if _, faulty := m.kernel.faultOf(actual); faulty {
			return ""
		}
		name = actual.attrs.Name
	}
	return name
}

// pinnedNIC returns the name of the NIC that the default parent's pods use, or "". That is the name in their records,
// unless the NIC with the default route, routed, had that name until it was renamed.
func (k kernel) pinnedNIC(nics map[string]nicInfo, routed string) (name string) {
	for s := range k.eachShare {
		if s.parentDevice != k.defaultDevice() {
			continue
		}
		name = s.placement.Parent
		if nics[name].attrs == nil && s.isOn(routed) {
			return routed
		}
	}
	return name
}

func (s share) isOn(name string) bool {
	h, err := s.kernel.open()
	if err != nil {
		return false
	}
	defer h.Close()
	parent := s.presentParent(h, sharedLinks{})
	return parent != nil && parent.Attrs().Name == name
}

// presentParent returns the interface that the subinterface is on, or nil if that cannot be read.
func (s share) presentParent(h *rtlink.Conn, below sharedLinks) netlink.Link {
	if s.isPort() {
		p := port{s.link, s.config}
		if end, _ := p.hostEnd(h); end != nil {
			bridge, _ := p.findBridge(h, end)
			return bridge
		}
	} else if o, _ := s.observe(h, below); o != nil {
		return o.parent
	} else if last, found := s.kernel.state.remembered.Load(s.name); found &&
		s.attachment != nil && s.attachment.Moved {
		p, _ := pathFrom(h, below, last.(rememberedLink).own.Attrs().ParentIndex, s.config)
		return p.parent
	}
	return nil
}
