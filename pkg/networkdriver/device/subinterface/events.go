// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// watch calls notify for the link events that can change the result of a scan.
func (m *Manager) watch(ctx context.Context, notify func()) error {
	links := &m.kernel.state.links
	parents := parentStates{}
	defer links.outdate(false)
	ready := func() {
		links.outdate(true)
		notify()
	}
	return rtlink.SubscribeRaw(ctx, m.kernel.netns, ready, func(event syscall.NetlinkMessage) {
		links.outdate(true)
		l, err := netlink.LinkDeserialize(new(unix.NlMsghdr(event.Header)), event.Data)
		switch {
		case err != nil:
		case m.kernel.isForBridges():
			if isParent(l, m.resolvedParents()) || isUplink(l) {
				notify()
			}
		case isParent(l, m.resolvedParents()):
			if parents.update(event) {
				notify()
			}
		default:
			delete(parents, l.Attrs().Index) // It may have been a parent under another name.
			if lower := l.Attrs().ParentIndex; lower != 0 && nic.IsOn(l, lower) {
				notify()
			}
		}
	})
}

// parentStates has the state in each parent's last event, by index. A parent repeats its state whenever a subinterface
// is created, brought up or deleted in a pod, which would cause several scans for each pod.
type parentStates map[int]string

// update reports whether the event differs from the parent's last one in more than its counters.
func (p parentStates) update(event syscall.NetlinkMessage) (changed bool) {
	info := nl.DeserializeIfInfomsg(event.Data)
	index := int(info.Index)
	state := fmt.Append(nil, event.Header.Type, info.Family, info.Flags)
	for kind, value := range rtlink.Walk(event.Data[unix.SizeofIfInfomsg:]) {
		switch kind {
		case unix.IFLA_STATS, unix.IFLA_STATS64, unix.IFLA_AF_SPEC, unix.IFLA_PROMISCUITY, unix.IFLA_ALLMULTI:
		default:
			state = append(state, value...)
		}
	}
	changed = p[index] != string(state)
	p[index] = string(state)
	return changed
}
