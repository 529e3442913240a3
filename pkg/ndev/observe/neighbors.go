// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package observe

import (
	"net/netip"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// unansweredAt is the request that shows that the earlier ones had no answer. Linux sends three, a second apart.
const unansweredAt = 3

// asking is a pod's search for one neighbor.
type asking struct {
	requests int
	since    time.Time
}

// neighborIn returns the address that a pod asks for, or that a neighbor announces to it. Probes for duplicates and
// announcements of the pod expect no answer, so they have none.
func neighborIn(frame traffic.Frame) (neighbor netip.Addr) {
	var source netip.Addr
	for _, layer := range gopacket.NewPacket(frame.Data, layers.LayerTypeEthernet, gopacket.NoCopy).Layers() {
		switch l := layer.(type) {
		case *layers.ARP:
			source, _ = netip.AddrFromSlice(l.SourceProtAddress)
			if !frame.Outgoing {
				return source
			}
			if l.Operation == layers.ARPRequest {
				neighbor, _ = netip.AddrFromSlice(l.DstProtAddress)
			}
		case *layers.IPv6:
			source, _ = netip.AddrFromSlice(l.SrcIP)
		case *layers.ICMPv6NeighborSolicitation:
			if !frame.Outgoing {
				return source
			}
			neighbor, _ = netip.AddrFromSlice(l.TargetAddress)
		case *layers.ICMPv6NeighborAdvertisement:
			if !frame.Outgoing {
				neighbor, _ = netip.AddrFromSlice(l.TargetAddress)
				return neighbor
			}
		}
	}
	if source.IsUnspecified() || source == neighbor {
		return netip.Addr{}
	}
	return neighbor
}

// unanswered follows the pod's requests for neighbors. It returns a flow for one that stays silent, once in
// flowTimeout.
func (o *Observer) unanswered(f Flow, at traffic.Interface, frame traffic.Frame) (_ Flow, found bool) {
	if frame.Dropped != 0 || (f.Protocol != "ARP" && f.Protocol != "ICMPv6") {
		return f, false
	}
	neighbor := neighborIn(frame)
	key := peerKey{at, neighbor.String()}
	if !neighbor.IsValid() || !frame.Outgoing {
		delete(o.asked, key)
		return f, false
	}
	if o.asked == nil || len(o.asked) >= maxEntries {
		o.asked = map[peerKey]asking{}
	}
	a := o.asked[key]
	if f.Time.Sub(a.since) > flowTimeout {
		a = asking{since: f.Time}
	}
	a.requests++
	o.asked[key] = a
	f.Verdict = Unanswered
	f.Destination = End{Address: key.address}
	f.Why = key.address + " does not answer"
	f.Fix = "check that it runs, and that the pod's VLAN reaches it"
	return f, a.requests == unansweredAt
}
