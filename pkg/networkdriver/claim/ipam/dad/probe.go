// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dad detects that another host on the L2 segment has an address of a pod (duplicate address detection).
// [Preventer] probes before a pod starts and replaces such an address. [Reporter] probes after the attach, so that no
// pod waits for the probes. [Prober] sends the probes for both.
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

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// An address gets as many probes as RFC 5227 asks for, but at shorter intervals, because a pod may wait.
const probeCount = 3

// Timeouts say how long a probe waits for answers, and before that for a carrier, without which no host can answer.
type Timeouts struct {
	Answers, Carrier time.Duration
	// Yields lets another host that probes for the address take it first. That suits a pod that does not use the address
	// yet, because the other host would get no answer either.
	Yields bool
}

// thorough is for the mode Prevent and for reports. A bridge with spanning tree drops frames for 30 seconds.
var thorough = Timeouts{Answers: 600 * time.Millisecond, Carrier: 35 * time.Second}

// brief is for a network without a mode. NetworkManager waits as long for answers. A VF's carrier takes a moment.
var brief = Timeouts{Answers: 200 * time.Millisecond, Carrier: time.Second}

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
	Probe(ctx context.Context, a *types.Attachment, addresses []netip.Prefix, timeouts Timeouts) ([]Conflict, error)
}

// Prober sends ARP probes (RFC 5227) and the neighbour solicitations of IPv6 DAD (RFC 4862).
type Prober struct {
	Logger *slog.Logger
	// hostNetNS is the namespace of ipvlan parents, if that is not the agent's own namespace.
	hostNetNS string
}

// Probe implements [Probes]. It probes all addresses at the same time.
func (p Prober) Probe(ctx context.Context, a *types.Attachment, addresses []netip.Prefix, timeouts Timeouts,
) ([]Conflict, error) {
	from, err := p.originOf(ctx, a, timeouts)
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
	yields   bool
}

// originOf waits until the attachment's interface can send.
func (p Prober) originOf(ctx context.Context, a *types.Attachment, timeouts Timeouts) (*origin, error) {
	pod, err := rtlink.DialPath(p.Logger, a.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	link, err := packet.AwaitCarrier(ctx, pod, a, timeouts.Carrier)
	if err != nil {
		return nil, err
	}
	o := &origin{netns: a.NetNS, index: link.Attrs().Index, mac: link.Attrs().HardwareAddr}
	o.interval = timeouts.Answers / probeCount
	o.yields = timeouts.Yields
	if link.Type() == "ipvlan" {
		// ipvlan delivers by IP address. The answer to an ARP probe has no destination IP address, so only the parent
		// receives the answer.
		o.netns = cmp.Or(p.hostNetNS, ownNetNS)
		o.index = link.Attrs().ParentIndex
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
	owner, isRival, err := o.ask(ctx, q)
	final := *o
	final.yields = false
	if isRival {
		// Any pod can send a probe, so only an answer counts. The host with the lower MAC address gets time to take the
		// address.
		if slices.Compare(owner, o.mac) < 0 && !concurrency.Sleep(ctx, 2*thorough.Answers) {
			return nil, ctx.Err()
		}
		return final.probe(ctx, addr)
	}
	if owner == nil {
		return nil, err
	}
	// A switch with ARP suppression answers broadcasts from its cache, which may be stale. Only the host itself answers
	// a unicast probe.
	q.to = owner
	owner, _, err = final.ask(ctx, q)
	return owner, err
}

// ask sends the probes, and returns the MAC address in the first answer that is not from the pod itself. isRival is
// true if that host only probes for the address too.
func (o *origin) ask(ctx context.Context, q question) (mac net.HardwareAddr, isRival bool, _ error) {
	filters := []packet.Filter{q.answers}
	if o.yields {
		filters = append(filters, q.rivals)
	}
	conn, err := packet.Open(o.netns, o.index, q.etherType, filters...)
	if err != nil {
		return nil, false, err
	}
	// The kernel takes 10 ms or more to close a packet socket, which the pod need not wait for.
	defer func() { go panics.Guard(conn.Close)() }()
	if o.yields && q.group != nil {
		if err := conn.Join(q.group); err != nil {
			return nil, false, err
		}
	}
	for range probeCount {
		if err := conn.Send(q.to, q.payload); err != nil {
			return nil, false, err
		}
		for deadline := time.Now().Add(o.interval); ; {
			answer, err := conn.Receive(ctx, deadline)
			if err != nil {
				return nil, false, err
			}
			if answer == nil {
				break
			}
			mac, isRival = q.owner(answer)
			hasMAC := func(l netlink.Link) bool { return slices.Equal(l.Attrs().HardwareAddr, mac) }
			if !slices.ContainsFunc(o.own, hasMAC) {
				return mac, isRival, nil
			}
		}
	}
	return nil, false, nil
}

// question is a probe, and how to recognize and read its answers.
type question struct {
	etherType uint16
	to        net.HardwareAddr
	payload   []byte
	// rivals selects the probes of other hosts for the same address. They go to group, or are broadcasts if that is nil.
	answers, rivals packet.Filter
	group           net.HardwareAddr
	// owner returns the MAC address that has or wants the IP address. A switch may have answered on its behalf.
	owner func(*packet.Frame) (mac net.HardwareAddr, isRival bool)
}

// arpProbe has no sender address, so it changes no host's ARP cache. Any ARP packet from the address counts as an
// answer.
func arpProbe(mac net.HardwareAddr, addr netip.Addr) question {
	const operation, senderMAC, senderIP, targetIP, request = 6, 8, 14, 24, 1
	none := netip.IPv4Unspecified()
	return question{
		etherType: unix.ETH_P_ARP, to: packet.Broadcast(),
		payload: packet.ARPRequest(mac, none, addr),
		answers: packet.Filter{senderIP: addr.AsSlice()},
		rivals:  packet.Filter{operation: {0, request}, senderIP: none.AsSlice(), targetIP: addr.AsSlice()},
		owner: func(f *packet.Frame) (net.HardwareAddr, bool) {
			return f.Payload[senderMAC:senderIP], netip.AddrFrom4([4]byte(f.Payload[senderIP:])) == none
		},
	}
}

// neighbourProbe is a solicitation from the unspecified address to the address's solicited-node group.
func neighbourProbe(addr netip.Addr) question {
	const (
		solicitation, advertisement = 135, 136
		nextHeader, source, kind    = 6, 8, packet.IPv6HeaderLen
		target, option              = kind + 8, kind + 24
		targetMAC                   = 2
	)
	none := netip.IPv6Unspecified()
	to, payload := packet.NDP(none, packet.SolicitedNodes(addr),
		append([]byte{solicitation, 0, 0, 0, 0, 0, 0, 0}, addr.AsSlice()...))
	return question{
		etherType: unix.ETH_P_IPV6, to: to, group: to, payload: payload,
		answers: packet.Filter{nextHeader: {unix.IPPROTO_ICMPV6}, kind: {advertisement}, target: addr.AsSlice()},
		rivals: packet.Filter{
			nextHeader: {unix.IPPROTO_ICMPV6}, source: none.AsSlice(), kind: {solicitation}, target: addr.AsSlice(),
		},
		owner: func(f *packet.Frame) (net.HardwareAddr, bool) {
			isRival := f.Payload[kind] == solicitation
			if !isRival && len(f.Payload) >= option+8 && f.Payload[option] == targetMAC {
				return f.Payload[option+2 : option+8], false
			}
			return f.From, isRival
		},
	}
}
