// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/gopacket/gopacket/pcapgo"

	"github.com/cilium/networkdriver/pkg/traffic"
)

// errEnoughFrames ends a capture that has its number of frames.
var errEnoughFrames = errors.New("the capture has enough frames")

// pcapngWriter writes an agent's stream of frames as pcapng.
type pcapngWriter struct {
	// Open is called for the first batch, so that a refused capture overwrites no file.
	Open       func() (io.Writer, error)
	SnapLength int
	// Limit is the number of frames to write, or 0.
	Limit uint64

	// Frames counts those that were written, of which the rules have dropped Dropped.
	Frames, Dropped, Missed uint64
	// Limited counts the packets that bandwidth limits have dropped, which the file does not mark.
	Limited uint64

	file *pcapgo.NgWriter
}

// Write flushes each batch, so that a reader at the end of a pipe shows it at once.
func (w *pcapngWriter) Write(b traffic.Batch) error {
	for _, i := range b.Interfaces {
		if err := w.addInterface(i); err != nil {
			return err
		}
	}
	if w.file == nil {
		return errors.New("the agent's stream has no interface")
	}
	w.Missed += b.Missed
	for _, l := range b.Limited {
		w.Limited += l.Packets
	}
	for _, f := range b.Frames {
		if err := w.writeFrame(f); err != nil {
			return err
		}
		if w.Frames == w.Limit {
			if err := w.file.Flush(); err != nil {
				return err
			}
			return errEnoughFrames
		}
	}
	return w.file.Flush()
}

func (w *pcapngWriter) addInterface(i traffic.Interface) error {
	const nanoseconds = 9
	description := pcapgo.NgInterface{
		Name: i.Name, Description: i.Name + " of pod " + i.Pod, OS: "Linux",
		LinkType: layers.LinkTypeEthernet, SnapLength: uint32(w.SnapLength), TimestampResolution: nanoseconds,
	}
	if w.file != nil {
		_, err := w.file.AddInterface(description)
		return err
	}
	out, err := w.Open()
	if err == nil {
		w.file, err = pcapgo.NewNgWriterInterface(out, description,
			pcapgo.NgWriterOptions{SectionInfo: pcapgo.NgSectionInfo{Application: "kubectl ndev capture"}})
	}
	return err
}

func (w *pcapngWriter) writeFrame(f traffic.Frame) error {
	options := pcapgo.NgPacketOptions{Flags: &pcapgo.NgEpbFlags{Direction: pcapgo.NgEpbFlagDirectionInbound}}
	if f.Outgoing {
		options.Flags.Direction = pcapgo.NgEpbFlagDirectionOutbound
	}
	w.Frames++
	if f.Dropped != 0 {
		w.Dropped++
		options.Comments = []string{fmt.Sprintf("DROPPED %s, because %s", f.Dropped, f.Dropped.Why())}
	}
	return w.file.WritePacketWithOptions(gopacket.CaptureInfo{
		Timestamp: time.Unix(0, f.UnixNano), CaptureLength: len(f.Data), Length: f.Length, InterfaceIndex: f.Interface,
	}, f.Data, options)
}
