// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"context"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// Subscribe calls changed for every link in a namespace that is added, changed or removed. It returns an error when the
// context is cancelled or the kernel has dropped events. An empty path means the calling thread's namespace. Subscribe
// calls ready once it receives events, so a caller that lists the links after that misses no change.
func Subscribe(ctx context.Context, path string, ready func(), changed func(netlink.Link)) error {
	return SubscribeRaw(ctx, path, ready, func(m syscall.NetlinkMessage) {
		link, err := netlink.LinkDeserialize(new(unix.NlMsghdr(m.Header)), m.Data)
		if err == nil {
			changed(link)
		}
	})
}

// SubscribeRaw is [Subscribe] without the decoding, which costs far more than the event itself.
func SubscribeRaw(ctx context.Context, path string, ready func(), changed func(syscall.NetlinkMessage)) (err error) {
	ns := netns.None()
	if path != "" {
		ns, err = netns.GetFromPath(path)
		if err != nil {
			return fmt.Errorf("open network namespace %s: %w", path, err)
		}
		defer func() { _ = ns.Close() }()
	}
	socket, err := nl.SubscribeAt(ns, netns.None(), unix.NETLINK_ROUTE, unix.RTNLGRP_LINK)
	if err != nil {
		return fmt.Errorf("subscribe to link events: %w", err)
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, panics.Guard(func() { socket.Close() }))() // in Cilium's version of the library, Close has a result
	ready()
	for {
		messages, from, err := socket.Receive()
		for _, m := range messages {
			if from.Pid == nl.PidKernel && len(m.Data) >= unix.SizeofIfInfomsg {
				changed(m)
			}
		}
		if err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("link events: %w", err)
		}
	}
}
