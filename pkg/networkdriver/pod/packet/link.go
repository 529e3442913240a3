// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package packet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/lacp"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ErrNoBroadcast is the error for an interface that cannot broadcast Ethernet frames to other hosts.
var ErrNoBroadcast = errors.New("the interface has no Ethernet broadcast")

// Find returns the current state of an attachment's interface. If the attachment has no index, Find uses the
// interface's name. The error wraps ENODEV if the interface has left the pod.
func Find(pod *rtlink.Conn, a *types.Attachment) (link netlink.Link, err error) {
	if a.IfIndex != 0 {
		link, err = pod.ByIndex(a.IfIndex)
	} else {
		link, err = pod.ByName(a.IfName)
	}
	if err == nil && link == nil {
		err = fmt.Errorf("interface %s: %w", a.IfName, unix.ENODEV)
	}
	return link, err
}

// HasBroadcast reports whether the link's broadcasts reach other hosts. The broadcasts of a dummy interface and of
// ipvlan in mode L3 do not, and InfiniBand has its own frame format.
func HasBroadcast(link netlink.Link) bool {
	return link.Attrs().EncapType == "ether" && link.Attrs().RawFlags&unix.IFF_NOARP == 0
}

// HasCarrier reports whether the link can send frames. In kernel 6.1, IFF_RUNNING lags behind IFF_LOWER_UP.
func HasCarrier(link netlink.Link) bool {
	const both = unix.IFF_RUNNING | unix.IFF_LOWER_UP
	return link.Attrs().RawFlags&both == both
}

// The reasons why an interface cannot send yet.
var (
	ErrNoCarrier    = problem.Errorf("the interface has no carrier").Fix("check the cable and the switch")
	ErrSpanningTree = problem.Errorf(
		"the spanning tree of the node's bridge keeps the interface's port from forwarding").
		Fix("lower the bridge's forward delay, or remove the loop")
)

// CheckCarrier returns [ErrNoCarrier] or [ErrSpanningTree] if the frames of a pod's interface would be dropped.
func CheckCarrier(pod *rtlink.Conn, link netlink.Link) error {
	if !HasCarrier(link) {
		return ErrNoCarrier
	}
	switch state, err := bridgeport.StateBehind(pod, link); {
	case err != nil || state == bridgeport.Forwarding:
		return err
	case state == bridgeport.Disabled:
		return ErrNoCarrier
	}
	return ErrSpanningTree
}

// IsNotReady reports whether the error is one of [CheckCarrier] that may end by itself.
func IsNotReady(err error) bool {
	return errors.Is(err, ErrNoCarrier) || errors.Is(err, ErrSpanningTree)
}

// lacpTime is how long a bond with a carrier may take to agree with its partner. A new bond delays that for up to 8
// seconds (AD_AGGREGATOR_SELECTION_TIMER).
const lacpTime = 10 * time.Second

// AwaitCarrier returns the attachment's interface once its broadcasts can reach other hosts. It also returns a bond
// that has found no LACP partner in time, because the kernel then sends through one member.
func AwaitCarrier(ctx context.Context, pod *rtlink.Conn, a *types.Attachment, limit time.Duration,
) (link netlink.Link, err error) {
	poll(ctx, limit, func() bool {
		link, err = Find(pod, a)
		if err == nil && !HasBroadcast(link) {
			err = ErrNoBroadcast
		} else if err == nil {
			err = CheckCarrier(pod, link)
		}
		return !IsNotReady(err)
	})
	if err != nil {
		return nil, err
	}
	if bond, ok := link.(*netlink.Bond); ok && bond.Mode == netlink.BOND_MODE_802_3AD {
		works := func(l netlink.Link) bool { return l.Attrs().MasterIndex == bond.Index && lacp.Check(l) == nil }
		poll(ctx, min(limit, lacpTime), func() bool {
			links, err := pod.List()
			return err != nil || slices.ContainsFunc(links, works)
		})
	}
	return link, nil
}

// poll calls done until it returns true, for at most the duration limit.
func poll(ctx context.Context, limit time.Duration, done func() bool) {
	const interval = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !done() {
		if !concurrency.Sleep(ctx, interval) {
			return
		}
	}
}
