// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package observe

import (
	"cmp"
	"fmt"
	"io"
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
	// Print gets each new flow and each drop. Without it, the observer counts for [Observer.Peers].
	Print func(Flow) error

	mu       sync.Mutex // guards the fields below
	lastSeen map[conversation]time.Time
	peers    map[peerKey]*Peer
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
}

// Stream returns the function that takes the batches of one node.
func (o *Observer) Stream() func(traffic.Batch) error {
	var interfaces []traffic.Interface
	return func(b traffic.Batch) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		interfaces, o.missed = append(interfaces, b.Interfaces...), o.missed+b.Missed
		for _, e := range b.Examples {
			if o.Print != nil && o.Verdict != Forwarded {
				if err := o.print(flowOfExample(e), interfaces[e.Interface], e.Cause); err != nil {
					return err
				}
			}
		}
		for _, frame := range b.Frames {
			if o.Verdict != "" && (o.Verdict == Dropped) != (frame.Dropped != 0) {
				continue
			}
			f, at := flowOfFrame(frame), interfaces[frame.Interface]
			if o.Print == nil {
				o.count(f, at, frame)
			} else if frame.Dropped != 0 || o.isNew(f, at) {
				if err := o.print(f, at, frame.Dropped); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func (o *Observer) print(f Flow, at traffic.Interface, cause traffic.Cause) error {
	f.Pod, f.Interface, f.Network = at.Pod, at.Name, at.Network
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
	if o.peers == nil {
		o.peers = map[peerKey]*Peer{}
	}
	if o.peers[key] == nil && len(o.peers) >= maxEntries {
		key.address = otherPeers
	}
	if o.peers[key] == nil {
		o.peers[key] = &Peer{Pod: at.Pod, Interface: at.Name, Peer: End{Address: key.address}}
	}
	switch p := o.peers[key]; {
	case frame.Dropped != 0:
		p.DroppedFrames++
	case frame.Outgoing:
		p.SentBytes += uint64(frame.Length)
	default:
		p.ReceivedBytes += uint64(frame.Length)
	}
}

// Missed counts the frames that the streams have lost.
func (o *Observer) Missed() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.missed
}

// Peers returns the peers, those with the most bytes first.
func (o *Observer) Peers() (peers []Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, counted := range o.peers {
		p := *counted
		p.Peer.Pod = o.PodOf(key.at.Network, key.address)
		peers = append(peers, p)
	}
	slices.SortFunc(peers, func(a, b Peer) int {
		return cmp.Or(cmp.Compare(b.SentBytes+b.ReceivedBytes, a.SentBytes+a.ReceivedBytes), cmp.Compare(b.DroppedFrames, a.DroppedFrames),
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
			advice.Safe(cmp.Or(p.Peer.Pod, "-")), p.Peer.Address, size(p.SentBytes), size(p.ReceivedBytes), p.DroppedFrames)
	}
	return table.Flush()
}

func size(bytes uint64) string {
	value, unit := float64(bytes), "B"
	for _, next := range []string{"kB", "MB", "GB", "TB"} {
		if value >= 1000 {
			value, unit = value/1000, next
		}
	}
	return fmt.Sprintf("%.4g %s", value, unit)
}
