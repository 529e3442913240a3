// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

// This file has what package nodepath needs from a subinterface.

import (
	"github.com/vishvananda/netlink"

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
		cause, fix = "is only for macvlan and ipvlan", "use such a device"
	case l.placement.Mode != "bridge" && l.placement.Mode != "L2":
		cause, fix = "does not work in "+l.mode().String(), "use the mode bridge for macvlan and L2 for ipvlan"
	case cfg.Bond != nil:
		cause, fix = "does not work for a bond", "use one device"
	case cfg.Guest != types.NoGuest:
		cause, fix = "does not work for a virtual machine", "use a bridge"
	case cfg.AllocateOnly, cfg.KeepAddresses, cfg.BringsAddresses():
		cause, fix = "is only for addresses that the network assigns", "let it assign the pod's address"
	default:
		return nil
	}
	return problem.Refusal(problem.Errorf("network %s has reachableFromNode, which %s", cfg.Network, cause).
		Fix("%s, or remove the network's spec.reachableFromNode", fix))
}

// Lower returns the host's interface directly below the subinterface. It returns nil if that interface is gone, or if
// the device is known only from its claim's status. It reads the pod only after the parent was renamed, because a pod
// with NET_ADMIN can replace its interface.
func (l *link) Lower(h *rtlink.Conn, cfg types.DeviceConfig, a *types.Attachment) (netlink.Link, error) {
	s := share{l, cfg, a}
	o, err := s.observeByName(h)
	if o == nil && err == nil && l.placement != nil {
		o, _ = s.observe(h, sharedLinks{}) // The pod may be gone.
	}
	if o == nil {
		return nil, err
	}
	return o.lower(), nil
}
