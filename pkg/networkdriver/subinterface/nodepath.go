// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file has what package nodepath needs from a subinterface.

import (
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkReachable refuses a device that its node cannot reach, if its network asks for that.
func checkReachable(dev types.Device, cfg types.DeviceConfig) error {
	if cfg.Joined == nil || !cfg.Joined.ReachableFromNode {
		return nil
	}
	var cause, fix string
	switch l, ok := dev.(*link); {
	case !ok || l.isPort() || l.kernel.isForIPoIB() || l.placement == nil:
		cause = "is only for macvlan and ipvlan"
		fix = "use such a device"
	case l.placement.Mode != "bridge" && l.placement.Mode != "L2":
		cause = "does not work in " + l.mode().String()
		fix = "use the mode bridge for macvlan and L2 for ipvlan"
	case cfg.Bond != nil:
		cause = "does not work for a bond"
		fix = "use one device"
	case cfg.Guest != types.NoGuest:
		cause = "does not work for a virtual machine"
		fix = "use a bridge"
	case cfg.AllocateOnly, cfg.KeepAddresses, cfg.BringsAddresses():
		cause = "is only for addresses that the network assigns"
		fix = "let it assign the pod's address"
	default:
		return nil
	}
	return problem.Refusal(problem.Errorf("network %s has reachableFromNode, which %s", cfg.Network, cause).
		Fix("%s, or remove the network's spec.reachableFromNode", fix))
}

// Lower returns the host's interface directly below the subinterface, whatever its name is now. It returns nil if that
// interface is gone.
func (l *link) Lower(h *rtlink.Conn, a *types.Attachment) (netlink.Link, error) {
	// A device without a placement is known only from its claim's status, whose name for it could be another pod's.
	isTrusted := l.placement != nil
	if index, isKnown := l.kernel.state.lowers.Load(l.name); isKnown && isTrusted {
		return h.ByIndex(index.(int))
	}
	index, err := l.readLower(a)
	if index == 0 {
		return nil, err
	}
	if isTrusted {
		l.kernel.state.lowers.LoadOrStore(l.name, index)
	}
	return h.ByIndex(index)
}

// readLower returns the index of the host's interface below a subinterface that an earlier agent has created, or 0.
func (l *link) readLower(a *types.Attachment) (int, error) {
	pod, err := rtlink.DialPath(l.kernel.log, a.NetNS)
	if errors.Is(err, netnamespace.ErrNone) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer pod.Close()
	own, err := pod.ByIndex(a.DeviceIndex())
	if own == nil || !l.Link().Matches(own) {
		return 0, err
	}
	host, err := l.kernel.openHost()
	if err != nil {
		return 0, err
	}
	defer host.Close()
	// A pod with NET_ADMIN can replace the subinterface with one on an interface of its own, which can have any index.
	hostID, err := pod.NamespaceID(host.NS)
	if err != nil || own.Attrs().NetNsID != hostID {
		return 0, err
	}
	return own.Attrs().ParentIndex, nil
}
