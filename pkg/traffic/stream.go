// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package traffic

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"time"
)

// MaxSnapLength holds the largest frame that the kernel passes by default.
const MaxSnapLength = 262144

// The client of "cilium-dbg networkdriver tap" writes a byte to it in each HeartbeatInterval. A runtime does not end a
// command whose client has vanished, so the command ends itself after HeartbeatTimeout without one.
const HeartbeatInterval, HeartbeatTimeout = 5 * time.Second, 30 * time.Second

// Request asks an agent for the frames of one pod, or of its node's pods on one network.
type Request struct {
	// Pod is a UID.
	Pod     string `json:"pod,omitempty"`
	Network string `json:"network,omitempty"`
	// Namespace and Interface narrow the selection.
	Namespace string `json:"namespace,omitempty"`
	Interface string `json:"interface,omitempty"`
	// SnapLength limits the bytes of each frame. With 0, the agent sends only the headers up to the transport layer.
	SnapLength int `json:"snapLength,omitempty"`
	// Duration is 0 for a stream that lasts as long as its client, and as its pod if it names one.
	Duration time.Duration `json:"duration,omitempty"`
}

// Batch is a message of the stream, which is in the format of package gob.
type Batch struct {
	// Interfaces follow those of the earlier batches, and are being captured when the batch arrives. The first batch
	// has those of the start, and later ones have a network's new pods.
	Interfaces []Interface
	Examples   []Example
	Warnings   []string

	Frames  []Frame
	Limited []LimitDrops
	// Missed counts the frames since the previous batch for which the agent or its client was too slow.
	Missed uint64
	// End is set in the last batch, and says why the stream ends.
	End string
}

// Interface is a device in a pod.
type Interface struct {
	// Pod is NAMESPACE/NAME.
	Pod, Name, Network string
}

// Frame is an Ethernet frame. Its MAC addresses are zero if the kernel had none for it.
type Frame struct {
	// Interface is an index in [Batch.Interfaces].
	Interface int
	UnixNano  int64
	Outgoing  bool
	Dropped   Cause
	// Length is that of the whole frame, of which Data is the start.
	Length int
	Data   []byte
}

// LimitDrops counts the packets that a bandwidth limit has dropped since the previous count. Its queue keeps no frames,
// so an incoming one also appears as a [Frame] that has passed.
type LimitDrops struct {
	// Interface is an index in [Batch.Interfaces].
	Interface int
	UnixNano  int64
	Cause     Cause
	Packets   uint64
}

// Example describes frames that were dropped recently.
type Example struct {
	// Interface is an index in [Batch.Interfaces].
	Interface int
	Cause     Cause
	Last      time.Time
	EtherType uint16
	// Source and Destination are IP addresses, or MAC addresses.
	Source, Destination string
	// Protocol and Port are 0 unless the addresses are those of an IP packet. Port is the destination's.
	Protocol uint8
	Port     uint16
	VLAN     uint16
}

// Writer returns a function that writes one batch.
func Writer(w io.Writer) func(Batch) error {
	encoder := gob.NewEncoder(w)
	return func(b Batch) error { return encoder.Encode(b) }
}

// ErrCutOff means that a stream has ended before its last batch.
var ErrCutOff = errors.New("the agent's stream was cut off")

// Read passes each batch of a stream to visit, up to the last one or an error.
func Read(r io.Reader, visit func(Batch) error) error {
	decoder := gob.NewDecoder(r)
	interfaces := 0
	for {
		var b Batch
		err := decoder.Decode(&b)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return ErrCutOff
		} else if err != nil {
			return err
		}
		interfaces += len(b.Interfaces)
		if err := b.check(interfaces); err != nil {
			return err
		}
		if err := visit(b); err != nil || b.End != "" {
			return err
		}
	}
}

func (b Batch) check(interfaces int) error {
	isValid := true
	for _, f := range b.Frames {
		isValid = isValid && f.Interface >= 0 && f.Interface < interfaces
	}
	for _, e := range b.Examples {
		isValid = isValid && e.Interface >= 0 && e.Interface < interfaces
	}
	for _, l := range b.Limited {
		isValid = isValid && l.Interface >= 0 && l.Interface < interfaces
	}
	if !isValid {
		return fmt.Errorf("the agent's stream names an interface beyond its %d; use the plugin of the agent's release", interfaces)
	}
	return nil
}
