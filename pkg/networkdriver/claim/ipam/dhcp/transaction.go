// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// A request is repeated sooner than RFC 2131 suggests, because a pod waits, and the first frames are often lost while
// the link comes up.
const firstResend, lastResend = 500 * time.Millisecond, 4 * time.Second

// messageOffset is where the DHCP message starts in an IPv4 packet.
const messageOffset = packet.IPv4HeaderLen + packet.UDPHeaderLen

// conn is the part of [packet.Conn] that a transaction uses.
type conn interface {
	Send(to net.HardwareAddr, payload []byte) error
	Receive(ctx context.Context, deadline time.Time) (*packet.Frame, error)
	Close()
}

// transaction is a series of messages with one transaction ID. It uses a packet socket throughout, which needs neither
// an address nor a route, and leaves UDP port 68 to the pod.
type transaction struct {
	conn
	id    dhcpv4.TransactionID
	index int
	mtu   int
	mac   net.HardwareAddr
	// forGuest is true if KubeVirt has bridged the link. The guest behind it has the MAC address and the leased address.
	forGuest bool
	// client identifies the device to servers. The MAC address cannot do that, because ipvlan subinterfaces share one
	// MAC address and a bond's MAC address changes.
	client string
	// byMAC omits that identifier.
	byMAC bool
	began time.Time

	// hostname is sent unless it is empty.
	hostname string
	// seconds is the field secs of the last message.
	seconds uint16
}

// begin opens a transaction on the row's interface.
func begin(log *slog.Logger, row *tables.DRAAllocation) (*transaction, error) {
	pod, err := rtlink.DialPath(log, row.Attachment.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	link, err := packet.Find(pod, row.Attachment)
	if err != nil {
		return nil, err
	}
	if !packet.HasBroadcast(link) {
		return nil, packet.ErrNoBroadcast
	}
	t := &transaction{
		index: link.Attrs().Index, mtu: link.Attrs().MTU, mac: link.Attrs().HardwareAddr, began: time.Now(),
		client: fmt.Sprintf("\x00%s/%s", row.PodUID, row.DeviceName), // type 0 means "not a hardware address"
		byMAC:  row.Config.Lease() != nil && row.Config.Lease().ByMAC,
	}
	_, _ = rand.Read(t.id[:]) // never fails
	replies := packet.Filter{
		0:                        {0x45}, // no IP options
		9:                        {unix.IPPROTO_UDP},
		packet.IPv4HeaderLen + 2: {0, dhcpv4.ClientPort},
		messageOffset + 4:        t.id[:],
	}
	switch guest, err := packet.Guest(pod, link); {
	case err != nil:
		return nil, err
	case guest != nil:
		t.mac = guest.Attrs().HardwareAddr
		t.forGuest = true
		t.conn, err = packet.OpenAs(row.Attachment.NetNS, t.index, t.mac, unix.ETH_P_IP, replies)
		return t, err
	}
	t.conn, err = packet.Open(row.Attachment.NetNS, t.index, unix.ETH_P_IP, replies)
	return t, err
}

// request is a message and its destination.
type request struct {
	kind dhcpv4.MessageType
	// from is the client's address, if it has one.
	from netip.Addr
	// to is the lease whose server gets the message. If it is nil, the message is a broadcast.
	to      *types.Lease
	options []dhcpv4.Option
}

func (t *transaction) send(r request) error {
	// The request for an offer repeats the value, so that relays choose the same servers (RFC 2131, 3.1).
	if r.kind != dhcpv4.MessageTypeRequest || r.from.IsValid() {
		t.seconds = uint16(time.Since(t.began).Seconds())
	}
	if t.forGuest && r.kind == dhcpv4.MessageTypeRequest && r.from.IsValid() && r.to == nil {
		// A server sends its answer to the leased address, for which a paused or booting guest answers no ARP request.
		// The last attempts therefore ask for a broadcast, as a client does after a reboot (RFC 2131, 4.3.2).
		r = request{kind: r.kind, options: []dhcpv4.Option{dhcpv4.OptRequestedIPAddress(r.from.AsSlice())}}
	}
	message := &dhcpv4.DHCPv4{
		OpCode: dhcpv4.OpcodeBootRequest, HWType: iana.HWTypeEthernet, TransactionID: t.id, ClientHWAddr: t.mac,
		NumSeconds: t.seconds, Options: dhcpv4.OptionsFromList(r.options...),
	}
	message.UpdateOption(dhcpv4.OptMessageType(r.kind))
	if !t.byMAC {
		message.UpdateOption(dhcpv4.OptClientIdentifier([]byte(t.client)))
	}
	asks := r.kind == dhcpv4.MessageTypeDiscover || r.kind == dhcpv4.MessageTypeRequest
	if asks {
		message.UpdateOption(dhcpv4.OptParameterRequestList(
			dhcpv4.OptionSubnetMask, dhcpv4.OptionClasslessStaticRoute, dhcpv4.OptionRouter, dhcpv4.OptionInterfaceMTU,
			dhcpv4.OptionDomainNameServer))
		message.UpdateOption(dhcpv4.OptMaxMessageSize(t.maxReply()))
	}
	if t.hostname != "" {
		message.UpdateOption(dhcpv4.OptHostName(t.hostname))
	}
	from := netip.IPv4Unspecified()
	to := ipv4(net.IPv4bcast)
	mac := packet.Broadcast()
	if r.from.IsValid() {
		from = r.from
		message.ClientIPAddr = r.from.AsSlice()
	} else if asks {
		message.SetBroadcast() // ipvlan delivers unicast frames only for addresses that a subinterface has
	}
	if r.to != nil {
		if known, err := net.ParseMAC(r.to.ServerMAC); err == nil {
			to = r.to.Server
			mac = known
		}
	}
	return t.Send(mac, packet.UDP(
		netip.AddrPortFrom(from, dhcpv4.ClientPort), netip.AddrPortFrom(to, dhcpv4.ServerPort), message.ToBytes()))
}

// maxReply is the longest reply that needs no fragments, which a packet socket does not reassemble. Unless a request
// names it, a server drops the options that exceed 576 bytes, such as a long list of routes. Servers disagree on whether
// the size includes the headers.
func (t *transaction) maxReply() uint16 {
	const leastAllowed, ethernetMTU = 576, 1500
	return uint16(max(leastAllowed, min(t.mtu, ethernetMTU)-messageOffset))
}

// ask repeats a request until accept returns true for a reply. If the context ends first, ask returns the context's
// error.
func (t *transaction) ask(ctx context.Context, r request, accept func(*reply) bool) error {
	for delays := concurrency.NewBackoff(firstResend, lastResend); ctx.Err() == nil; {
		if err := t.send(r); err != nil {
			return err
		}
		for resend := time.Now().Add(delays.Next()); ctx.Err() == nil; {
			frame, err := t.Receive(ctx, resend)
			if err != nil {
				return err
			}
			if frame == nil {
				break
			}
			if reply := t.parse(frame); reply != nil && accept(reply) {
				return nil
			}
		}
	}
	return ctx.Err()
}

// parse returns the reply in a frame, or nil if the frame has none for this transaction.
func (t *transaction) parse(frame *packet.Frame) *reply {
	if len(frame.Payload) < messageOffset {
		return nil
	}
	end := int(binary.BigEndian.Uint16(frame.Payload[2:])) // a frame may be longer than its IP packet
	if end < messageOffset || end > len(frame.Payload) {
		return nil
	}
	message, err := dhcpv4.FromBytes(frame.Payload[messageOffset:end])
	if err != nil || message.OpCode != dhcpv4.OpcodeBootReply || message.TransactionID != t.id {
		return nil
	}
	return &reply{message, frame.From}
}
