// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package dad detects that another host on the L2 segment has an address of a pod (duplicate address detection).
// [Preventer] probes during the attach and replaces such an address. [Reporter] probes after the attach, so that no pod
// waits for the probes. [Prober] sends the probes for both.
package dad

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// An address gets as many probes as RFC 5227 asks for, but at shorter intervals, because a pod may wait.
const probeCount = 3

// Patience is how long a probe waits for answers, and before that for a carrier, without which no host can answer.
type Patience struct{ Answers, Carrier time.Duration }

// thorough is for the mode Prevent and for reports. A bridge with spanning tree drops frames for 30 seconds.
var thorough = Patience{Answers: 600 * time.Millisecond, Carrier: 35 * time.Second}

// brief is for a network without a mode. NetworkManager waits as long for answers. A VF's carrier takes a moment.
var brief = Patience{Answers: 200 * time.Millisecond, Carrier: time.Second}

// ownNetNS is the agent's own network namespace. The main thread may be in a pod's namespace.
const ownNetNS = "/proc/thread-self/ns/net"

// Conflict is an address that another host has.
type Conflict struct {
	Address netip.Addr
	MAC     net.HardwareAddr
}

func (c Conflict) String() string {
	return fmt.Sprintf("the host with MAC address %s has %s", c.MAC, c.Address)
}

// Probes looks for other hosts with the addresses. [Prober] implements it.
type Probes interface {
	// Probe returns the conflicts on the attachment's interface, which need not have the addresses yet. The error is
	// [packet.ErrNoBroadcast] if the interface cannot send probes.
	Probe(ctx context.Context, a *types.Attachment, addresses []netip.Prefix, patience Patience) ([]Conflict, error)
}

// Prober sends ARP probes (RFC 5227) and the neighbour solicitations of IPv6 DAD (RFC 4862).
type Prober struct {
	Logger *slog.Logger
	// hostNetNS is the namespace of ipvlan parents, if that is not the agent's own namespace.
	hostNetNS string
}

// Probe implements [Probes]. It probes all addresses at the same time.
func (p Prober) Probe(ctx context.Context, a *types.Attachment, addresses []netip.Prefix, patience Patience,
) ([]Conflict, error) {
	from, err := p.originOf(ctx, a, patience)
	if err != nil {
		return nil, err
	}
	conflicts := make([]Conflict, len(addresses))
	var probing errgroup.Group
	for i, address := range addresses {
		probing.Go(panics.Guard(func() (err error) {
			conflicts[i].Address = address.Addr()
			conflicts[i].MAC, err = from.probe(ctx, address.Addr())
			return err
		}))
	}
	if err := probing.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(conflicts, func(c Conflict) bool { return c.MAC == nil }), nil
}

// origin is the interface that sends the probes.
type origin struct {
	netns string
	index int
	mac   net.HardwareAddr
	// own lists the pod's interfaces. Linux answers on each of these interfaces for the addresses of all of them.
	own []netlink.Link
	// interval is how long each probe waits for an answer.
	interval time.Duration
}

// originOf waits until the attachment's interface can send.
func (p Prober) originOf(ctx context.Context, a *types.Attachment, patience Patience) (*origin, error) {
	pod, err := rtlink.DialPath(p.Logger, a.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	link, err := packet.AwaitCarrier(ctx, pod, a, patience.Carrier)
	if err != nil {
		return nil, err
	}
	o := &origin{netns: a.NetNS, index: link.Attrs().Index, mac: link.Attrs().HardwareAddr}
	o.interval = patience.Answers / probeCount
	if link.Type() == "ipvlan" {
		// ipvlan delivers by IP address. The answer to an ARP probe has no destination IP address, so only the parent
		// receives the answer.
		o.netns, o.index = cmp.Or(p.hostNetNS, ownNetNS), link.Attrs().ParentIndex
	}
	o.own, err = pod.List()
	return o, err
}

// probe returns the MAC address of another host that has the address, or nil.
func (o *origin) probe(ctx context.Context, addr netip.Addr) (net.HardwareAddr, error) {
	q := arpProbe(o.mac, addr)
	if addr.Is6() {
		q = neighbourProbe(addr)
	}
	owner, err := o.ask(ctx, q)
	if owner == nil {
		return nil, err
	}
	// A switch with ARP suppression answers broadcasts from its cache, which may be stale. Only the host itself answers
	// a unicast probe.
	q.to = owner
	return o.ask(ctx, q)
}

// ask sends the probes, and returns the MAC address in the first answer that is not from the pod itself.
func (o *origin) ask(ctx context.Context, q question) (net.HardwareAddr, error) {
	conn, err := packet.Open(o.netns, o.index, q.etherType, q.answers)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for range probeCount {
		if err := conn.Send(q.to, q.payload); err != nil {
			return nil, err
		}
		for deadline := time.Now().Add(o.interval); ; {
			answer, err := conn.Receive(ctx, deadline)
			if err != nil {
				return nil, err
			}
			if answer == nil {
				break
			}
			mac := q.owner(answer)
			hasMAC := func(l netlink.Link) bool { return slices.Equal(l.Attrs().HardwareAddr, mac) }
			if !slices.ContainsFunc(o.own, hasMAC) {
				return mac, nil
			}
		}
	}
	return nil, nil
}

// question is a probe, and how to recognize and read its answers.
type question struct {
	etherType uint16
	to        net.HardwareAddr
	payload   []byte
	answers   packet.Filter
	// owner returns the MAC address that has the IP address. A switch may have answered on its behalf.
	owner func(*packet.Frame) net.HardwareAddr
}

// arpProbe has no sender address, so it changes no host's ARP cache. Any ARP packet from the address counts as an
// answer.
func arpProbe(mac net.HardwareAddr, addr netip.Addr) question {
	const senderMAC, senderIP = 8, 14
	return question{
		etherType: unix.ETH_P_ARP, to: packet.Broadcast(),
		payload: packet.ARPRequest(mac, netip.IPv4Unspecified(), addr),
		answers: packet.Filter{senderIP: addr.AsSlice()},
		owner:   func(f *packet.Frame) net.HardwareAddr { return f.Payload[senderMAC:senderIP] },
	}
}

// neighbourProbe is a solicitation from the unspecified address to the address's solicited-node group.
func neighbourProbe(addr netip.Addr) question {
	const (
		solicitation, advertisement = 135, 136
		nextHeader, target, option  = 6, packet.IPv6HeaderLen + 8, packet.IPv6HeaderLen + 24
		targetMAC                   = 2
	)
	group := [16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff}
	copy(group[13:], addr.AsSlice()[13:])
	to, payload := packet.NDP(netip.IPv6Unspecified(), netip.AddrFrom16(group),
		append([]byte{solicitation, 0, 0, 0, 0, 0, 0, 0}, addr.AsSlice()...))
	return question{
		etherType: unix.ETH_P_IPV6, to: to, payload: payload,
		answers: packet.Filter{
			nextHeader: {unix.IPPROTO_ICMPV6}, packet.IPv6HeaderLen: {advertisement}, target: addr.AsSlice(),
		},
		owner: func(f *packet.Frame) net.HardwareAddr {
			if len(f.Payload) >= option+8 && f.Payload[option] == targetMAC {
				return f.Payload[option+2 : option+8]
			}
			return f.From
		},
	}
}
