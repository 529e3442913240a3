// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package observe

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// flowTimeout is the silence after which a conversation counts as new.
	flowTimeout = 2 * time.Minute
	// maxEntries bounds the conversations and the peers that an observer remembers.
	maxEntries = 100_000
	// otherPeers stands for those beyond maxEntries.
	otherPeers = "others"
)

// Observer merges the streams of any number of nodes. Set all exported fields before the first call.
type Observer struct {
	// PodOf returns the pod that has an address on a network, or "".
	PodOf func(network, address string) string
	// Verdict selects the frames. It is empty for all.
	Verdict string
	// Address and Port select the frames that have them at either end, unless they are zero.
	Address netip.Prefix
	Port    uint16
	// Print gets each new flow and each drop. Without it, the observer counts for [Observer.Peers].
	Print func(Flow) error

	mu       sync.Mutex // guards the fields below
	lastSeen map[conversation]time.Time
	peers    map[peerKey]*Peer
	asked    map[peerKey]asking
	missed   uint64
}

type conversation struct {
	at       traffic.Interface
	protocol string
	vlan     uint16
	ends     [2]End
}

type peerKey struct {
	at      traffic.Interface
	address string
}

// Peer is what one interface has exchanged with one address. The bytes are those of whole frames.
type Peer struct {
	Pod           string `json:"pod"`
	Interface     string `json:"interface"`
	Peer          End    `json:"peer"`
	SentBytes     uint64 `json:"sentBytes"`
	ReceivedBytes uint64 `json:"receivedBytes"`
	DroppedFrames uint64 `json:"droppedFrames"`
	// Limit is the cause in a row that has the drops of a bandwidth limit, and no peer.
	Limit string `json:"limit,omitempty"`
}

// Stream returns the function that takes the batches of one node.
func (o *Observer) Stream() func(traffic.Batch) error {
	var interfaces []traffic.Interface
	return func(b traffic.Batch) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		interfaces = append(interfaces, b.Interfaces...)
		o.missed = o.missed + b.Missed
		var err error
		for _, e := range b.Examples {
			if f := flowOfExample(e); err == nil && o.Print != nil && o.selects(f) {
				err = o.print(f, interfaces[e.Interface], e.Cause)
			}
		}
		for _, frame := range b.Frames {
			if err == nil {
				err = o.takeFrame(frame, interfaces[frame.Interface])
			}
		}
		for _, l := range b.Limited {
			if err == nil {
				err = o.takeLimit(l, interfaces[l.Interface])
			}
		}
		return err
	}
}

func (o *Observer) takeFrame(frame traffic.Frame, at traffic.Interface) (err error) {
	if o.Verdict == Dropped && frame.Dropped == 0 { // It need not be decoded.
		return nil
	}
	f := flowOfFrame(frame)
	switch {
	case !o.selects(f):
	case o.Print == nil:
		o.count(f, at, frame)
	case frame.Dropped != 0 || o.isNew(f, at):
		err = o.print(f, at, frame.Dropped)
	}
	if silent, found := o.unanswered(f, at, frame); err == nil && found && o.Print != nil && o.selects(silent) {
		return o.print(silent, at, 0)
	}
	return err
}

// takeLimit ignores the address and the port, because the dropped packets may have had them.
func (o *Observer) takeLimit(l traffic.LimitDrops, at traffic.Interface) error {
	if o.Verdict != "" && o.Verdict != Dropped {
		return nil
	}
	if o.Print == nil {
		p := o.peer(peerKey{at, l.Cause.String()})
		p.Limit = l.Cause.String()
		p.Peer = End{}
		p.DroppedFrames += l.Packets
		return nil
	}
	f := Flow{Time: time.Unix(0, l.UnixNano), Packets: l.Packets}
	f.setCause(l.Cause)
	return o.print(f, at, l.Cause)
}

func (o *Observer) selects(f Flow) bool {
	hasAddress := func(e End) bool {
		address, _ := netip.ParseAddr(e.Address) // No prefix contains a MAC address.
		return o.Address.Contains(address)
	}
	return (o.Verdict == "" || o.Verdict == f.Verdict) &&
		(!o.Address.IsValid() || hasAddress(f.Source) || hasAddress(f.Destination)) &&
		(o.Port == 0 || o.Port == f.Source.Port || o.Port == f.Destination.Port)
}

func (o *Observer) print(f Flow, at traffic.Interface, cause traffic.Cause) error {
	f.Pod = at.Pod
	f.Interface = at.Name
	f.Network = at.Network
	f.Destination.Pod = o.PodOf(at.Network, f.Destination.Address)
	// The owner of a forged address has not sent the frame.
	if !slices.Contains([]traffic.Cause{traffic.ForeignSource, traffic.ForeignNeighbor, traffic.StrictSource}, cause) {
		f.Source.Pod = o.PodOf(at.Network, f.Source.Address)
	}
	return o.Print(f)
}

// isNew reports whether neither the frame's direction nor its reverse was seen lately.
func (o *Observer) isNew(f Flow, at traffic.Interface) bool {
	c := conversation{at, f.Protocol, f.VLAN, [2]End{f.Source, f.Destination}}
	if cmp.Or(cmp.Compare(f.Source.Address, f.Destination.Address), cmp.Compare(f.Source.Port, f.Destination.Port)) > 0 {
		c.ends = [2]End{f.Destination, f.Source}
	}
	if o.lastSeen == nil || len(o.lastSeen) >= maxEntries {
		o.lastSeen = map[conversation]time.Time{}
	}
	last := o.lastSeen[c]
	o.lastSeen[c] = f.Time
	return f.Time.Sub(last) > flowTimeout
}

func (o *Observer) count(f Flow, at traffic.Interface, frame traffic.Frame) {
	key := peerKey{at, f.Source.Address}
	if frame.Outgoing {
		key.address = f.Destination.Address
	}
	if o.peers[key] == nil && len(o.peers) >= maxEntries {
		key.address = otherPeers
	}
	switch p := o.peer(key); {
	case frame.Dropped != 0:
		p.DroppedFrames++
	case frame.Outgoing:
		p.SentBytes += uint64(frame.Length)
	default:
		p.ReceivedBytes += uint64(frame.Length)
	}
}

func (o *Observer) peer(key peerKey) *Peer {
	if o.peers == nil {
		o.peers = map[peerKey]*Peer{}
	}
	if o.peers[key] == nil {
		o.peers[key] = &Peer{Pod: key.at.Pod, Interface: key.at.Name, Peer: End{Address: key.address}}
	}
	return o.peers[key]
}

// Missed counts the frames that the streams have lost.
func (o *Observer) Missed() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.missed
}

// Peers returns the limits' rows, and then the peers, those with the most bytes first.
func (o *Observer) Peers() (peers []Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, counted := range o.peers {
		p := *counted
		p.Peer.Pod = o.PodOf(key.at.Network, key.address)
		peers = append(peers, p)
	}
	slices.SortFunc(peers, func(a, b Peer) int {
		return cmp.Or(cmp.Compare(b.Limit, a.Limit),
			cmp.Compare(b.SentBytes+b.ReceivedBytes, a.SentBytes+a.ReceivedBytes),
			cmp.Compare(b.DroppedFrames, a.DroppedFrames),
			cmp.Compare(a.Pod, b.Pod), cmp.Compare(a.Interface, b.Interface), cmp.Compare(a.Peer.Address, b.Peer.Address))
	})
	return peers
}

// PrintPeers writes a table.
func PrintPeers(w io.Writer, peers []Peer) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "POD\tINTERFACE\tPEER\tADDRESS\tSENT\tRECEIVED\tDROPPED")
	for _, p := range peers {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%d\n", advice.Safe(p.Pod), advice.Safe(p.Interface),
			advice.Safe(cmp.Or(p.Limit, p.Peer.Pod, "-")), cmp.Or(p.Peer.Address, "-"),
			size(p.SentBytes), size(p.ReceivedBytes), p.DroppedFrames)
	}
	return table.Flush()
}

func size(bytes uint64) string {
	value := float64(bytes)
	unit := "B"
	for _, next := range []string{"kB", "MB", "GB", "TB"} {
		if value >= 1000 {
			value = value / 1000
			unit = next
		}
	}
	return fmt.Sprintf("%.4g %s", value, unit)
}
