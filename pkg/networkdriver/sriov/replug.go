// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Replug needs no journal entry, unlike a driver rebind, because the kernel returns an interface after a crash.
func (k rtnetlink) Replug(indexes ...int) (err error) {
	for _, index := range indexes {
		err = errors.Join(err, netnamespace.WithTemporary(func(netns string) error {
			outside, err := nic.Open(k.log, netns, "")
			if err != nil {
				return err
			}
			defer outside.Close()
			return k.with(func(host *nic.Place) error { return replug(host, outside, index) })
		}))
	}
	return err
}

// replug returns the interface with a new index, because a busy NetworkManager misses the absence of one that keeps its
// index. Outside, the interface has the index of another link of the host, so the kernel must choose a new one.
func replug(host, outside *nic.Place, index int) error {
	links, err := host.List()
	if err != nil {
		return err
	}
	borrowed := index
	for _, l := range links {
		if taken, _ := outside.ByIndex(l.Attrs().Index); taken == nil && l.Attrs().Index != index {
			borrowed = l.Attrs().Index
			break
		}
	}
	header := nl.NewIfInfomsg(unix.AF_UNSPEC)
	header.Index = int32(index)
	err = host.Request(unix.RTM_NEWLINK, 0, header, nl.NewRtAttr(unix.IFLA_NET_NS_FD, nl.Uint32Attr(uint32(outside.NS.FD))),
		nl.NewRtAttr(unix.IFLA_NEW_IFINDEX, nl.Uint32Attr(uint32(borrowed))))
	if err == nil {
		err = outside.Change(borrowed, rtlink.Change{To: host.NS})
	}
	if err != nil {
		return fmt.Errorf("move interface %d off the host and back: %w", index, err)
	}
	return nil
}
