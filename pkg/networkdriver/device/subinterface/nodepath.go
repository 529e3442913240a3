// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file has what package nodepath needs from a subinterface.

import (
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// checkReachable refuses a device that its node cannot reach, if its network asks for that.
func checkReachable(dev types.Device, cfg types.DeviceConfig) error {
	if cfg.Joined == nil || !cfg.Joined.ReachableFromNode {
		return nil
	}
	return devicefit.Check(cfg, device.InfoOf(dev).Fit()).About(devicefit.NodePath).Err()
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
