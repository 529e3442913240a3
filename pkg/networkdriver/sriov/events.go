// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

func (k rtnetlink) WatchLinks(ctx context.Context, ready func(), changed func(index int, pciAddr string)) error {
	filter := eventFilter{sysfs: sysfs{root: k.sysfs}, prepared: k.prepared, pfs: map[string]string{}}
	return rtlink.SubscribeRaw(ctx, k.netns, ready, func(m syscall.NetlinkMessage) {
		if e := parseEvent(m); filter.matters(e) {
			changed(e.index, e.pciAddr)
			if e.lower != 0 { // the lower interface gets no event when an upper one changes namespace
				changed(e.lower, "")
			}
		}
	})
}

// linkEvent is the part of a link's event that decides whether the VFs must be read again.
type linkEvent struct {
	index, lower int
	// pciAddr is empty for a virtual interface.
	pciAddr string
	// moved means that the interface has left for another namespace.
	moved bool
	// state is equal for two events that differ only in their counters.
	state []byte
}

func parseEvent(m syscall.NetlinkMessage) linkEvent {
	info := nl.DeserializeIfInfomsg(m.Data)
	e := linkEvent{index: int(info.Index), state: fmt.Append(make([]byte, 0, 512), m.Header.Type, info.Index, info.Flags)}
	var onPCI, hasPeer bool
	for attr, value := range rtlink.Walk(m.Data[unix.SizeofIfInfomsg:]) {
		switch attr {
		case unix.IFLA_STATS, unix.IFLA_STATS64, unix.IFLA_AF_SPEC:
			continue
		case unix.IFLA_LINK:
			e.lower = int(nl.NativeEndian().Uint32(value))
		case unix.IFLA_LINKINFO:
			hasPeer = hostnet.HasPeer(value)
		case unix.IFLA_PARENT_DEV_NAME:
			e.pciAddr = unix.ByteSliceToString(value)
		case unix.IFLA_PARENT_DEV_BUS_NAME:
			onPCI = unix.ByteSliceToString(value) == "pci"
		case unix.IFLA_NEW_IFINDEX:
			e.moved = true
		}
		e.state = append(e.state, value...)
	}
	if !onPCI {
		e.pciAddr = ""
	}
	if hasPeer {
		e.lower = 0
	}
	return e
}

// eventFilter drops the events of an ordinary pod's start, each of which would cause a scan of all VFs.
type eventFilter struct {
	sysfs    sysfs
	prepared func(name string) bool
	// pfs has the state in each PF's last event, by PCI address.
	pfs map[string]string
}

func (f eventFilter) matters(e linkEvent) bool {
	switch {
	case e.pciAddr == "":
		return e.lower != 0
	case e.moved && f.prepared != nil && f.prepared(device.PCIName(e.pciAddr)):
		return false
	case f.pfs[e.pciAddr] == string(e.state):
		return false // a PF repeats its state after each change of its VF table
	case f.sysfs.has(e.pciAddr, "sriov_numvfs"):
		f.pfs[e.pciAddr] = string(e.state)
	}
	return true
}
