// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"errors"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// path holds the host interfaces that carry a subinterface's frames.
type path struct {
	parent netlink.Link
	// vlan is nil if the subinterface is untagged.
	vlan netlink.Link
}

// pathFrom returns the path whose top is the interface with the index. Its parent is nil if an interface is missing.
func pathFrom(h *rtlink.Conn, below sharedLinks, lower int, cfg types.DeviceConfig) (p path, err error) {
	if lower == 0 {
		return p, nil
	}
	p.parent, err = below.byIndex(h, lower)
	if p.parent != nil && cfg.VLAN() != 0 {
		p.vlan = p.parent
		p.parent, err = below.byIndex(h, p.vlan.Attrs().ParentIndex)
	}
	return p, err
}

// lower returns the interface directly below the subinterface.
func (p path) lower() netlink.Link {
	if p.vlan != nil {
		return p.vlan
	}
	return p.parent
}

// faults returns what keeps the path from carrying frames of the given MTU, which may be 0. For each problem it names
// the lowest interface that has it, because the interfaces above inherit the problem.
func (p path) faults(mtu int) []types.Fault {
	var state, size []types.Fault
	for _, hop := range []struct {
		role string
		link netlink.Link
	}{{"VLAN interface", p.vlan}, {"parent", p.parent}} {
		if hop.link == nil {
			continue
		}
		attrs := hop.link.Attrs()
		fault, found := stateFault(hop.role, attrs)
		// If the VLAN interface is down, report that interface even if its parent has no carrier, because a missing
		// carrier does not take an interface down.
		if found && (!isUp(attrs) || isUp(p.lower().Attrs())) {
			state = []types.Fault{fault}
		}
		if fault, found := sizeFault(hop.role, attrs, mtu); found && hop.link.Type() != "ipoib" { // see partitionFault
			size = []types.Fault{fault}
		}
	}
	return append(state, size...)
}

// sizeFault returns the health condition of an interface whose MTU is below the given one.
func sizeFault(role string, attrs *netlink.LinkAttrs, mtu int) (_ types.Fault, found bool) {
	if attrs.MTU >= mtu {
		return types.Fault{}, false
	}
	return types.Fault{Cause: types.CauseMTUTooSmall, Of: types.OfPF, Message: problem.Sprintf(
		"its %s %s has MTU %d, but the claim needs %d", role, attrs.Name, attrs.MTU, mtu).
		Fix("on the node, run: ip link set %s mtu %d", attrs.Name, mtu)}, true
}

// stateFault returns the health condition of an interface that is down or has no carrier.
func stateFault(role string, attrs *netlink.LinkAttrs) (_ types.Fault, found bool) {
	switch {
	case !isUp(attrs):
		return types.Fault{Cause: types.CausePFDown, Of: types.OfPF,
			Message: problem.Sprintf("its %s %s is down", role, attrs.Name).
				Fix("on the node, run: ip link set %s up", attrs.Name)}, true
	case attrs.RawFlags&unix.IFF_LOWER_UP == 0:
		return types.Fault{Cause: types.CauseNoCarrier, Of: types.OfPF,
			Message: problem.Sprintf("its %s %s has no carrier", role, attrs.Name).
				Fix("check the cable and the switch")}, true
	}
	return types.Fault{}, false
}

func isUp(attrs *netlink.LinkAttrs) bool { return attrs.RawFlags&unix.IFF_UP != 0 }

// check returns an error if a new pod must not start on the path. It accepts a missing carrier and an untagged parent
// that is down: the parent then has a taint, which the claim has tolerated.
func (p path) check(cfg types.DeviceConfig) error {
	for _, f := range p.faults(cfg.MTU()) {
		if f.Cause == types.CauseMTUTooSmall || (f.Cause == types.CausePFDown && cfg.VLAN() != 0) {
			return errors.New(f.Message)
		}
	}
	return nil
}

// share is a prepared subinterface with what its claim requests.
type share struct {
	*link
	config types.DeviceConfig
	// attachment is nil unless the subinterface is known to be in a pod.
	attachment *types.Attachment
}

// observed is a share together with its current state in the kernel.
type observed struct {
	share
	path
	// own is the subinterface. It is nil if it is not created yet, or if its pod has moved it into another namespace.
	own netlink.Link
}

// observe reads a subinterface and its path. It follows the kernel's indexes, so renamed interfaces do not matter. The
// result is nil if the subinterface is not where it is expected. The executor finds or recreates such an interface.
func (s share) observe(h *rtlink.Conn, below sharedLinks) (_ *observed, err error) {
	o := &observed{share: s}
	switch a := s.attachment; {
	case a == nil && s.IsDeferred():
		return s.observeDeferred(h, below)
	case a == nil:
		o.own, err = h.ByName(hostName(s.name))
	case a.Moved:
		return s.observeByName(h)
	default:
		o.own = s.recall(h, below)
		if o.own == nil {
			o.own, _, err = h.InNamespace(a.NetNS, a.DeviceIndex())
		}
	}
	if err != nil || o.own == nil || !s.Link().Matches(o.own) {
		return nil, err
	}
	o.path, err = pathFrom(h, below, o.own.Attrs().ParentIndex, s.config)
	if o.parent == nil {
		return nil, err
	}
	o.noteForcedMTU()
	o.remember()
	return o, nil
}

// observeByName reads the path of a subinterface that cannot be read itself.
func (s share) observeByName(h *rtlink.Conn) (_ *observed, err error) {
	if s.placement == nil {
		return nil, nil
	}
	o := &observed{share: s}
	o.parent, err = s.findParent(h)
	if o.parent == nil {
		return nil, err
	}
	if vlan := s.config.VLAN(); vlan != 0 {
		o.parent, err = s.trunkOf(h, o.parent)
		if err != nil {
			return nil, err
		}
		o.vlan, err = vlanOf(h, o.parent.Attrs().Index, vlan)
		if o.vlan == nil {
			return nil, err
		}
	}
	return o, nil
}

// modeFault returns the health condition of an ipvlan subinterface whose mode was changed through another interface.
func (o *observed) modeFault() (_ types.Fault, found bool) {
	if o.own == nil || o.placement == nil || !modeOf(o.own).excludes(o.mode()) {
		return types.Fault{}, false
	}
	return types.Fault{Cause: types.CauseWrongMode, Of: types.OfPF, Message: problem.Sprintf(
		"another interface has switched %s from %s to %s", o.lower().Attrs().Name, o.mode(), modeOf(o.own)).
		Fix("delete the ipvlan interfaces there that need the new mode")}, true
}
