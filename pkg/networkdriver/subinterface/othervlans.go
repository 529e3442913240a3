// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

// This file keeps untagged subinterfaces from receiving the frames of VLANs. See package vlanfilter.

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

func (l *link) needsVLANFilter(cfg types.DeviceConfig) bool {
	return !l.isPort() && !l.kernel.isForIPoIB() && cfg.VLAN() == 0 && !cfg.AllowsSpoofing()
}

// vlanFilterOf returns the filter for the subinterfaces of a parent. Each kind has its own, because the kinds share no
// lock.
func (k kernel) vlanFilterOf(h *nic.Place, parent netlink.Link) vlanfilter.Filter {
	index := parent.Attrs().Index
	if _, isMacvlan := parent.(*netlink.Macvlan); isMacvlan && !k.isForIPvlan() && parent.Attrs().NetNsID < 0 {
		index = parent.Attrs().ParentIndex // The kernel puts a macvlan of a macvlan on the NIC below.
	}
	return vlanfilter.Filter{Kernel: &k.state.vlanFilters, Name: "nd_vlan_" + k.kind, NS: h.NS, Index: index}
}

// joinVLANFilter lets the pod start without the filter if the kernel cannot have one. The caller must hold the lock of
// VLAN 0.
func (k kernel) joinVLANFilter(h *nic.Place, l *link, parent netlink.Link) {
	var cause string
	if err := k.vlanFilterOf(h, parent).Join(l.name); err != nil {
		cause = problem.Sprintf("%s, because the agent cannot filter them on %s: %v", hearsVLANs, parent.Attrs().Name, err).
			Fix("use Linux 6.6 or later with BTF, or drop NET_RAW")
	}
	k.state.overhears.Store(l.name, cause)
}

const hearsVLANs = "with NET_RAW, the pod can receive the broadcasts of other VLANs"

// leaveVLANFilter searches all interfaces if the parent has been renamed or is unknown. The caller must hold the lock
// of VLAN 0.
func (k kernel) leaveVLANFilter(h *nic.Place, l *link) (err error) {
	var parent netlink.Link
	if l.placement != nil {
		parent, err = l.findParent(h.Conn)
	}
	parents := []netlink.Link{parent}
	if parent == nil && err == nil {
		parents, err = h.List()
	}
	if err != nil {
		return err
	}
	for _, p := range parents {
		if failure := k.vlanFilterOf(h, p).Leave(l.name); failure != nil {
			err = errors.Join(err, fmt.Errorf("remove the VLAN filter of %s: %w", p.Attrs().Name, failure))
		}
	}
	k.state.overhears.Delete(l.name)
	return err
}

// recallVLANFilter finds out once whether a subinterface that an earlier agent has prepared has the filter. It adds
// none, because a running pod may depend on tagged frames.
func (o *observed) recallVLANFilter() {
	k := o.kernel
	if _, isKnown := k.state.overhears.Load(o.name); isKnown || !o.needsVLANFilter(o.config) {
		return
	}
	h, err := k.openHost()
	if err != nil {
		return // The next check tries again.
	}
	defer h.Close()
	switch has, err := k.vlanFilterOf(h, o.parent).Has(o.name); {
	case has:
		k.state.overhears.LoadOrStore(o.name, "")
	case err == nil:
		k.state.overhears.LoadOrStore(o.name, problem.Sprintf("%s, because it started without a filter for them", hearsVLANs).
			Fix("recreate the pod on Linux 6.6 or later with BTF, or drop NET_RAW"))
	}
}

// Overhears returns how a pod with NET_RAW can get other VLANs' frames through the prepared subinterface, and the fix.
// It returns "" if the pod cannot, if its network allows that, or until the first check after a restart of the agent.
// It makes no system call.
func (l *link) Overhears(types.DeviceConfig) string {
	value, _ := l.kernel.state.overhears.Load(l.name)
	cause, _ := value.(string)
	return cause
}
