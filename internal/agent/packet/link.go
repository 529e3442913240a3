// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package packet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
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

// ErrNoCarrier is the error for an interface that has no carrier.
var ErrNoCarrier = errors.New("the interface has no carrier; check the cable and the switch")

// AwaitCarrier returns the attachment's interface once its broadcasts can reach other hosts.
func AwaitCarrier(ctx context.Context, pod *rtlink.Conn, a *types.Attachment, limit time.Duration,
) (netlink.Link, error) {
	const interval = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		switch link, err := Find(pod, a); {
		case err != nil:
			return nil, err
		case !HasBroadcast(link):
			return nil, ErrNoBroadcast
		case HasCarrier(link):
			return link, nil
		case !pause.For(ctx, interval):
			return nil, ErrNoCarrier
		}
	}
}
