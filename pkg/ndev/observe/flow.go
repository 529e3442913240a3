// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package observe turns agents' streams of headers into flows, and into a table of peers.
package observe

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// The verdicts of a [Flow].
const Forwarded, Dropped, Unanswered = "FORWARDED", "DROPPED", "UNANSWERED"

// Flow is the first frame of a conversation, a dropped frame, a request for a neighbor that does not answer, or a
// count of a limit's drops.
type Flow struct {
	Time time.Time `json:"time"`
	// Pod, Interface and Network say where the frame was seen.
	Pod       string `json:"pod"`
	Interface string `json:"interface"`
	Network   string `json:"network,omitempty"`
	Verdict   string `json:"verdict"`
	// Cause, Why and Fix explain a drop.
	Cause string `json:"cause,omitempty"`
	Why   string `json:"why,omitempty"`
	Fix   string `json:"fix,omitempty"`
	// Packets is set for the drops of a bandwidth limit, which have no ends and no protocol.
	Packets uint64 `json:"packets,omitempty"`
	// Earlier is true for an example that the kernel has kept from before the command began.
	Earlier     bool   `json:"earlier,omitempty"`
	Source      End    `json:"source"`
	Destination End    `json:"destination"`
	Protocol    string `json:"protocol"`
	VLAN        uint16 `json:"vlan,omitempty"`
	// Details are the flags of TCP, or the type of an ICMP or ARP message.
	Details string `json:"details,omitempty"`
}

// End is one end of a [Flow].
type End struct {
	// Address is an IP address or a MAC address.
	Address string `json:"address"`
	Port    uint16 `json:"port,omitempty"`
	Pod     string `json:"pod,omitempty"`
}

func (e End) String() string {
	switch {
	case e.Port == 0 && e.Pod != "":
		return e.Pod
	case e.Port == 0:
		return e.Address
	case e.Pod != "":
		return e.Pod + ":" + strconv.Itoa(int(e.Port))
	}
	return net.JoinHostPort(e.Address, strconv.Itoa(int(e.Port)))
}

// String returns the flow as one line.
func (f Flow) String() string {
	summary := strings.TrimSpace(f.Protocol + " " + f.Details)
	verdict := strings.TrimSpace(f.Verdict + " " + f.Cause)
	if f.Packets > 0 {
		return fmt.Sprintf("%s [%s %s] %s %s, because %s", f.Time.Format(time.StampMilli), f.Pod, f.Interface,
			advice.Count(int(f.Packets), "packet"), verdict, f.Why)
	}
	if f.Verdict == Unanswered {
		summary += ", " + f.Why
	}
	if f.VLAN != 0 {
		summary += fmt.Sprint(", VLAN ", f.VLAN)
	}
	if f.Earlier {
		summary += ", earlier"
	}
	return fmt.Sprintf("%s [%s %s] %s -> %s %s (%s)", f.Time.Format(time.StampMilli), f.Pod, f.Interface,
		f.Source, f.Destination, verdict, summary)
}

func (f *Flow) setCause(cause traffic.Cause) {
	f.Verdict = Forwarded
	if cause != 0 {
		f.Verdict = Dropped
		f.Cause = cause.String()
		f.Why = cause.Why()
		f.Fix = cause.Fix()
	}
}

func flowOfExample(e traffic.Example) Flow {
	f := Flow{
		Time: e.Last, Earlier: true, Source: End{Address: e.Source}, Destination: End{Address: e.Destination, Port: e.Port},
		Protocol: etherTypeName(layers.EthernetType(e.EtherType)), VLAN: e.VLAN,
	}
	if e.Protocol != 0 {
		f.Protocol = protocolName(layers.IPProtocol(e.Protocol))
	}
	f.setCause(e.Cause)
	return f
}

func etherTypeName(t layers.EthernetType) string {
	if name := t.String(); !strings.HasPrefix(name, "Unknown") {
		return name
	}
	return fmt.Sprintf("EtherType 0x%04x", uint16(t))
}

func protocolName(p layers.IPProtocol) string {
	if name := p.String(); !strings.HasPrefix(name, "Unknown") {
		return name
	}
	return fmt.Sprint("IP protocol ", uint8(p))
}

// flowOfFrame decodes as many headers as are valid. The frame ends with them, so an error at its end is usual.
func flowOfFrame(frame traffic.Frame) Flow {
	f := Flow{Time: time.Unix(0, frame.UnixNano), Protocol: "Ethernet"}
	f.setCause(frame.Dropped)
	between := func(source, destination []byte) {
		from, isIP := netip.AddrFromSlice(source)
		if to, _ := netip.AddrFromSlice(destination); isIP && frame.Dropped != traffic.ForeignMAC {
			f.Source.Address, f.Destination.Address = from.String(), to.String()
		}
	}
	onPorts := func(protocol string, source, destination uint16) {
		f.Protocol = protocol
		if frame.Dropped != traffic.ForeignMAC {
			f.Source.Port, f.Destination.Port = source, destination
		}
	}
	for _, layer := range gopacket.NewPacket(frame.Data, layers.LayerTypeEthernet, gopacket.NoCopy).Layers() {
		switch l := layer.(type) {
		case *layers.Ethernet:
			f.Source.Address = l.SrcMAC.String()
			f.Destination.Address = l.DstMAC.String()
			f.Protocol = etherTypeName(l.EthernetType)
		case *layers.Dot1Q:
			f.VLAN = l.VLANIdentifier
			f.Protocol = etherTypeName(l.Type)
		case *layers.ARP:
			between(l.SourceProtAddress, l.DstProtAddress)
			switch l.Operation {
			case layers.ARPRequest:
				f.Details = "request"
			case layers.ARPReply:
				f.Details = "reply"
			default:
				f.Details = ""
			}
		case *layers.IPv4:
			between(l.SrcIP, l.DstIP)
			f.Protocol = protocolName(l.Protocol)
		case *layers.IPv6:
			between(l.SrcIP, l.DstIP)
			f.Protocol = protocolName(l.NextHeader)
		case *layers.TCP:
			onPorts("TCP", uint16(l.SrcPort), uint16(l.DstPort))
			f.Details = flagsOf(l)
		case *layers.UDP:
			onPorts("UDP", uint16(l.SrcPort), uint16(l.DstPort))
		case *layers.SCTP:
			onPorts("SCTP", uint16(l.SrcPort), uint16(l.DstPort))
		case *layers.ICMPv4:
			f.Details = l.TypeCode.String()
		case *layers.ICMPv6:
			f.Protocol = "ICMPv6"
			f.Details = l.TypeCode.String()
		}
	}
	return f
}

func flagsOf(tcp *layers.TCP) string {
	var flags []string
	add := func(name string, isSet bool) {
		if isSet {
			flags = append(flags, name)
		}
	}
	add("SYN", tcp.SYN)
	add("ACK", tcp.ACK)
	add("FIN", tcp.FIN)
	add("RST", tcp.RST)
	add("PSH", tcp.PSH)
	return "Flags: " + strings.Join(flags, ", ")
}
