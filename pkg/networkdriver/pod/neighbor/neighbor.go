// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package neighbor asks from a pod's interface whether another host is there. It uses ARP and neighbor discovery, which
// no network policy filters, and for which a bandwidth limit has an allowance.
package neighbor

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// attempts and attemptTime limit [Asker.Answers].
	attempts, attemptTime = 3, 200 * time.Millisecond
	// maxAnswers is how many frames one interval reads, so that a host that floods answers costs little CPU time.
	maxAnswers = 64
)

// Question asks for the host that has an address.
type Question struct {
	// From is the interface's own address, and About is the other host's.
	From, About netip.Addr
	// MAC, if set, gets the question alone, and only its answers count. A router with proxy ARP thus cannot answer for
	// that host.
	MAC net.HardwareAddr
}

// Asker sends questions through the real kernel.
type Asker struct{ Logger *slog.Logger }

// Link returns an error if the interface cannot ask now. That is [packet.ErrNoBroadcast] if it never can.
func (a Asker) Link(at *types.Attachment) error {
	_, err := a.find(at)
	return err
}

func (a Asker) find(at *types.Attachment) (netlink.Link, error) {
	pod, err := rtlink.DialPath(a.Logger, at.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	link, err := packet.Find(pod, at)
	if err != nil {
		return nil, err
	}
	if !packet.HasBroadcast(link) {
		return nil, packet.ErrNoBroadcast
	}
	return link, packet.CheckCarrier(pod, link)
}

// Answers reports whether the host answers within a moment.
func (a Asker) Answers(ctx context.Context, at *types.Attachment, q Question) (bool, error) {
	c, err := a.open(at, q)
	if err != nil {
		return false, err
	}
	defer func() { go panics.Guard(c.Close)() }() // The kernel takes 10 ms or more for that.
	for range attempts {
		if answered, err := c.ask(ctx, time.Now().Add(attemptTime), 1); answered || err != nil {
			return answered, err
		}
	}
	return false, nil
}

// Watch asks once in each interval until the context ends. At the end of each, it reports whether the host has answered.
func (a Asker) Watch(ctx context.Context, at *types.Attachment, q Question, interval time.Duration, report func(bool)) {
	var c *conversation
	hangUp := func() {
		if c != nil {
			c.Close()
			c = nil
		}
	}
	defer hangUp()
	for {
		end := time.Now().Add(interval)
		var answered bool
		var err error
		if c == nil {
			c, err = a.open(at, q)
		}
		if err == nil {
			answered, err = c.ask(ctx, end, maxAnswers)
		}
		if !concurrency.Sleep(ctx, time.Until(end)) || ctx.Err() != nil {
			return
		}
		if err != nil {
			a.Logger.Debug("Cannot ask a pod's neighbor", "netns", at.NetNS, "address", q.About, "error", err)
		}
		report(answered)
		if !answered {
			hangUp() // The interface may have another MAC address by now.
		}
	}
}

// conversation is a socket that receives only the answers to one question.
type conversation struct {
	*packet.Conn
	to, only net.HardwareAddr
	payload  []byte
}

func (a Asker) open(at *types.Attachment, q Question) (*conversation, error) {
	link, err := a.find(at)
	if err != nil {
		return nil, err
	}
	own := link.Attrs().HardwareAddr
	c := &conversation{only: q.MAC}
	var etherType uint16
	var answers packet.Filter
	if q.About.Is4() {
		const operation, reply, senderIP = 6, 2, 14
		etherType = unix.ETH_P_ARP
		answers = packet.Filter{operation: {0, reply}, senderIP: q.About.AsSlice()}
		c.to = packet.Broadcast()
		c.payload = packet.ARPRequest(own, q.From, q.About)
	} else {
		const nextHeader, kind, target, advertisement = 6, packet.IPv6HeaderLen, packet.IPv6HeaderLen + 8, 136
		etherType = unix.ETH_P_IPV6
		answers = packet.Filter{nextHeader: {unix.IPPROTO_ICMPV6}, kind: {advertisement}, target: q.About.AsSlice()}
		c.to, c.payload = solicitation(own, q)
	}
	if q.MAC != nil {
		c.to = q.MAC
	}
	c.Conn, err = packet.Open(at.NetNS, link.Attrs().Index, etherType, answers)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// solicitation returns a neighbor solicitation (RFC 4861, 4.3) and its multicast destination.
func solicitation(own net.HardwareAddr, q Question) (to net.HardwareAddr, payload []byte) {
	const kind, sourceMAC = 135, 1
	destination := packet.SolicitedNodes(q.About)
	if q.MAC != nil {
		destination = q.About
	}
	return packet.NDP(q.From, destination,
		slices.Concat([]byte{kind, 0, 0, 0, 0, 0, 0, 0}, q.About.AsSlice(), []byte{sourceMAC, 1}, own))
}

// ask sends the question, and reads up to limit frames until the deadline. A frame that stayed unread would count for
// the next question.
func (c *conversation) ask(ctx context.Context, deadline time.Time, limit int) (answered bool, _ error) {
	if err := c.Send(c.to, c.payload); err != nil {
		return false, err
	}
	for range limit {
		frame, err := c.Receive(ctx, deadline)
		if frame == nil {
			return answered, err
		}
		answered = answered || c.only == nil || slices.Equal(frame.From, c.only)
	}
	return answered, nil
}
