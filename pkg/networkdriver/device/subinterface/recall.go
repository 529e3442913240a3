// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file saves requests to the kernel in the periodic checks, which are most of an idle agent's work.

import (
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

var _ device.Share = (*link)(nil)

// ShareOf implements [device.Share].
func (l *link) ShareOf() string { return l.parentDevice }

// sharedLinks remembers the host's interfaces by index, so that the subinterfaces of one parent cause one request.
type sharedLinks map[int]netlink.Link

func (l sharedLinks) byIndex(h *rtlink.Conn, index int) (netlink.Link, error) {
	if link, found := l[index]; found {
		return link, nil
	}
	link, err := h.ByIndex(index)
	if err == nil {
		l[index] = link
	}
	return link, err
}

// rememberedLink is a macvlan interface as it was last read in its pod.
type rememberedLink struct {
	own      netlink.Link
	netns    string
	lowerMTU int
}

// remember keeps a macvlan interface for [share.recall]. Its lower interface is fixed, and no other interface can change
// its mode, so only a new MTU below it is a reason to read it again. The executor notices if it leaves the pod.
func (o *observed) remember() {
	if last, found := o.kernel.state.remembered.Load(o.name); found && last.(rememberedLink).own == o.own {
		return // It was recalled.
	}
	_, isMacvlan := o.own.(*netlink.Macvlan)
	_, forced := o.kernel.state.forcedMTUs.Load(o.name)
	if _, wrongMode := o.modeFault(); !isMacvlan || forced || wrongMode || o.attachment == nil {
		o.kernel.state.remembered.Delete(o.name)
		return
	}
	o.kernel.state.remembered.Store(o.name, rememberedLink{o.own, o.attachment.NetNS, o.lower().Attrs().MTU})
}

// recall returns the subinterface in its pod, or nil if it has to be read.
func (s share) recall(h *rtlink.Conn, below sharedLinks) netlink.Link {
	value, _ := s.kernel.state.remembered.Load(s.name)
	last, found := value.(rememberedLink)
	if !found || last.netns != s.attachment.NetNS || last.own.Attrs().Index != s.attachment.DeviceIndex() {
		return nil
	}
	// An error comes again when the caller reads the path.
	if lower, _ := below.byIndex(h, last.own.Attrs().ParentIndex); lower == nil || lower.Attrs().MTU != last.lowerMTU {
		return nil
	}
	return last.own
}
