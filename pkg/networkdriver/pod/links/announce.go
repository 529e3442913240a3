// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// announceIntervals are the delays between repeated announcements of a link's addresses. Neighbours may still map a
// reused address to another link's MAC address, and a single frame can be lost.
var announceIntervals = []time.Duration{time.Second, 2 * time.Second}

// A link that was just moved may have no carrier yet, and the kernel drops frames sent on such a link. The announcer
// checks for a carrier every carrierPollInterval, for at most carrierTimeout.
const (
	carrierPollInterval = 200 * time.Millisecond
	carrierTimeout      = time.Minute
)

// maxAnnouncements is how many links can wait in the queue. Further links are not announced; their neighbours learn the
// new MAC address when their cache entries expire.
const maxAnnouncements = 1024

// announcement holds the addresses to announce for one link.
type announcement struct {
	netns string
	index int
	mac   net.HardwareAddr
	addrs []netip.Prefix
	// due is the time of the next announcement. sent counts the announcements so far.
	due  time.Time
	sent int
	// carrierDeadline is when the announcer stops waiting for a carrier.
	carrierDeadline time.Time
}

// Announcer informs a link's neighbours of the MAC address behind its IP addresses. It sends gratuitous ARP (RFC 5227)
// and unsolicited neighbour advertisements (RFC 4861, 7.2.6) in the background, so attaching a link does not wait for
// them.
type Announcer struct {
	log     *slog.Logger
	queue   chan *announcement
	failing logging.Problems[string]
}

// NewAnnouncer returns an Announcer. It sends nothing until [Announcer.Run] is called.
func NewAnnouncer(log *slog.Logger) *Announcer {
	return &Announcer{log: log, queue: make(chan *announcement, maxAnnouncements)}
}

// Announce queues the announcement of an attached link's addresses. It does not block.
func (a *Announcer) Announce(attachment *types.Attachment, config types.DeviceConfig) {
	addrs := slices.Concat(ptr.Deref(config.InPod(), types.Network{}).Addresses, config.AdvertisedIn(attachment))
	if len(addrs) == 0 || config.Silent {
		return
	}
	mac, err := net.ParseMAC(attachment.MAC)
	if err != nil || len(mac) != 6 {
		return // only Ethernet links are announced
	}
	now := time.Now()
	select {
	case a.queue <- &announcement{
		netns: attachment.NetNS, index: attachment.IfIndex, mac: mac, addrs: addrs,
		due: now, carrierDeadline: now.Add(carrierTimeout),
	}:
	default:
		a.log.Warn("The announcement queue is full; the interface's addresses are not announced to its neighbours",
			"interface", attachment.IfName)
	}
}

// Run sends announcements until the context is cancelled.
func (a *Announcer) Run(ctx context.Context) error {
	var pending []*announcement
	for {
		var next <-chan time.Time
		if len(pending) > 0 {
			wait := time.Until(pending[0].due)
			for _, p := range pending[1:] {
				wait = min(wait, time.Until(p.due))
			}
			next = time.After(max(wait, 0))
		}
		select {
		case p := <-a.queue:
			pending = append(pending, p)
		case <-next:
			pending = a.send(pending)
		case <-ctx.Done():
			return nil
		}
	}
}

// send sends the announcements that are due, and returns those that must be sent again later.
func (a *Announcer) send(pending []*announcement) (rest []*announcement) {
	for _, p := range pending {
		now := time.Now()
		if now.Before(p.due) {
			rest = append(rest, p)
			continue
		}
		switch err := p.send(a.log); {
		case packet.IsNotReady(err):
			if now.Before(p.carrierDeadline) {
				p.due = now.Add(carrierPollInterval)
				rest = append(rest, p)
			}
			continue
		case errors.Is(err, netnamespace.ErrNone) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENXIO):
			continue // the link has left the pod
		case err != nil:
			a.log.Log(context.Background(), a.failing.Level(err.Error(), slog.LevelWarn),
				"Cannot announce an interface's addresses to its neighbours", "netns", p.netns, "error", err)
		}
		if p.sent < len(announceIntervals) {
			p.due = now.Add(announceIntervals[p.sent])
			p.sent++
			rest = append(rest, p)
		}
	}
	return rest
}

// send sends one frame for each address.
func (p *announcement) send(log *slog.Logger) error {
	ns, err := netnamespace.Open(p.netns)
	if err != nil {
		return err
	}
	defer ns.Close()
	if err := p.checkCarrier(log, ns); err != nil {
		return err
	}
	var errs []error
	for _, a := range p.addrs {
		if err := p.announce(a.Addr()); err != nil {
			errs = append(errs, fmt.Errorf("announce %s: %w", a.Addr(), err))
		}
	}
	return errors.Join(errs...)
}

// checkCarrier returns an error if the link cannot send frames now.
func (p *announcement) checkCarrier(log *slog.Logger, ns *netnamespace.Namespace) error {
	conn, err := rtlink.Dial(log, ns)
	if err != nil {
		return err
	}
	defer conn.Close()
	link, err := conn.ByIndex(p.index)
	switch {
	case err != nil:
		return err
	case link == nil:
		return unix.ENODEV
	}
	if link.Type() == "bond" {
		p.mac = link.Attrs().HardwareAddr // the address of whichever member is active now
	}
	return packet.CheckCarrier(conn, link)
}

// announce sends the frame that announces an address: an ARP request whose sender and target are the address (RFC 5227,
// 3), or an advertisement to all nodes that overrides their cached entry (RFC 4861, 4.4).
func (p *announcement) announce(addr netip.Addr) error {
	etherType := uint16(unix.ETH_P_ARP)
	to := packet.Broadcast()
	frame := packet.ARPRequest(p.mac, addr, addr)
	if addr.Is6() {
		const advertisement, override, targetMAC = 136, 0x20, 2
		etherType = unix.ETH_P_IPV6
		to, frame = packet.NDP(addr, netip.IPv6LinkLocalAllNodes(),
			slices.Concat([]byte{advertisement, 0, 0, 0, override, 0, 0, 0}, addr.AsSlice(),
				[]byte{targetMAC, 1}, p.mac))
	}
	conn, err := packet.Open(p.netns, p.index, etherType, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Send(to, frame)
}
