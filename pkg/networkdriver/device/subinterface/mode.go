// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The kernel's modes, by their names in the API.
var (
	macvlanModes = map[string]netlink.MacvlanMode{
		"bridge": netlink.MACVLAN_MODE_BRIDGE, "private": netlink.MACVLAN_MODE_PRIVATE,
		"vepa": netlink.MACVLAN_MODE_VEPA,
	}
	ipvlanModes = map[string]netlink.IPVlanMode{"L2": netlink.IPVLAN_MODE_L2, "L3": netlink.IPVLAN_MODE_L3}
)

// macvlanNames also has the modes that the API lacks.
var macvlanNames = map[netlink.MacvlanMode]string{
	netlink.MACVLAN_MODE_BRIDGE: "bridge", netlink.MACVLAN_MODE_PRIVATE: "private", netlink.MACVLAN_MODE_VEPA: "vepa",
	netlink.MACVLAN_MODE_PASSTHRU: passthru, netlink.MACVLAN_MODE_SOURCE: "source",
}

// passthru is the macvlan mode in which one interface has exclusive use of its lower interface.
const passthru = "passthru"

// mode is how a macvlan or ipvlan interface uses its lower interface. It is zero for other interfaces.
type mode struct {
	kind types.DeviceManagerType
	// name is the name in the API, or a name in the same style for a mode that the API lacks. It includes the flags of
	// ipvlan.
	name string
}

func (m mode) String() string { return fmt.Sprintf("%s mode %s", m.kind, m.name) }

// modeOf returns the mode that the kernel reports for an interface.
func modeOf(l netlink.Link) mode {
	switch l := l.(type) {
	case *netlink.IPoIB:
		return mode{types.DeviceManagerTypeIPoIB, l.Mode.String()}
	case *netlink.Macvtap:
		return modeOf(&l.Macvlan)
	case *netlink.IPVtap:
		return modeOf(&l.IPVlan)
	case *netlink.Macvlan:
		return mode{types.DeviceManagerTypeMacvlan, macvlanNames[l.Mode]}
	case *netlink.IPVlan:
		names := map[netlink.IPVlanMode]string{
			netlink.IPVLAN_MODE_L2: "L2", netlink.IPVLAN_MODE_L3: "L3", netlink.IPVLAN_MODE_L3S: "L3S",
		}
		flags := map[netlink.IPVlanFlag]string{
			netlink.IPVLAN_FLAG_PRIVATE: " private", netlink.IPVLAN_FLAG_VEPA: " vepa",
		}
		return mode{types.DeviceManagerTypeIPvlan, names[l.Mode] + flags[l.Flag]}
	}
	return mode{}
}

// excludes reports whether an interface in this mode rules out a second one in the wanted mode on the same lower
// interface. The kernel refuses to mix macvlan and ipvlan. It accepts another ipvlan mode, but switches all existing
// interfaces to that mode (ipvlan_link_new in drivers/net/ipvlan/ipvlan_main.c).
func (m mode) excludes(wanted mode) bool {
	if m.kind == types.DeviceManagerTypeMacvlan {
		return wanted.kind != m.kind || m.name == passthru
	}
	return m.kind == types.DeviceManagerTypeIPvlan && m != wanted
}

// mode returns the mode with which the subinterface is created. The placement must be known.
func (l *link) mode() mode { return mode{l.manager, l.placement.Mode} }

// checkMode refuses a subinterface that cannot share the lower interface with the interfaces that are on it already.
func (k kernel) checkMode(ctx context.Context, h *nic.Place, lower netlink.Link, wanted mode) error {
	for upper, err := range h.Uppers(ctx, lower.Attrs().Index, k.state.namespaces) {
		if err != nil {
			return fmt.Errorf("look for other interfaces on %s: %w", lower.Attrs().Name, err)
		}
		present := modeOf(upper.Link)
		if present.excludes(wanted) {
			return fmt.Errorf("%s uses %s in %s, which rules out %s: the pod waits until all such interfaces are gone, "+
				"or until the NodeConfig matches them", describe(upper), lower.Attrs().Name, present, wanted)
		}
		if present != (mode{}) {
			break // the other interfaces are compatible with this one
		}
	}
	return nil
}

// describe names an interface in a message for a tenant, who must not learn the interface names in other pods.
func describe(upper nic.Upper) string {
	switch {
	case isSubinterface(upper):
		return "another pod"
	case upper.NetNS == "":
		return "the host's interface " + upper.Attrs().Name
	}
	return "an interface in another network namespace"
}

// sharesOf returns the prepared subinterfaces of both kinds that a parent has.
func (k kernel) sharesOf(parent *netlink.LinkAttrs) []share {
	return slices.DeleteFunc(k.shares(), func(s share) bool { return !hasName(parent, s.placement.Parent) })
}

// shares returns the prepared subinterfaces whose parent is known.
func (k kernel) shares() []share { return slices.Collect(k.eachShare) }

func (k kernel) eachShare(yield func(share) bool) {
	if k.node == nil || k.node.PreparedShares == nil {
		return
	}
	for _, p := range k.node.PreparedShares() {
		l, ok := p.Device.(*link)
		if ok && l.placement != nil && !yield(share{l, p.Config, p.Attachment}) {
			return
		}
	}
}

// pendingMode returns why the configured mode of a parent cannot take effect yet, or "". It enters no namespace,
// because each scan calls it. It therefore misses the interfaces that other programs have given to pods.
func (k kernel) pendingMode(found nicInfo, wanted mode) string {
	if k.isForBridges() {
		return ""
	}
	for s := range k.eachShare {
		if hasName(found.attrs, s.placement.Parent) && s.mode().excludes(wanted) {
			return problem.Sprintf("has pods in %s, so the change to %s is pending", s.mode(), wanted).
				Fix("delete those pods, or undo the change")
		}
	}
	for _, upper := range found.uppers {
		if present := modeOf(upper); present.excludes(wanted) && !isSubinterface(upper) {
			return problem.Sprintf("carries the interface %s in %s, which rules out %s",
				upper.Attrs().Name, present, wanted).
				Fix("delete that interface, or use its mode")
		}
	}
	return ""
}
