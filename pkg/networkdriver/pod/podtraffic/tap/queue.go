// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// batchInterval is how long frames wait, so that those of different sockets can be sorted and matched.
	batchInterval = 50 * time.Millisecond
	// batchMemory bounds a batch, in which each frame also takes frameMemory. A stream has at most three.
	batchMemory, frameMemory = 4 << 20, 64
	// headersLength holds all usual headers.
	headersLength = 256
)

// queue collects the frames of a stream's sockets. It never makes a socket wait for the client.
type queue struct {
	snapLength int

	mu     sync.Mutex // guards the fields below
	frames []queued
	memory int
	missed uint64
	// news has all but the frames of the next batch.
	news traffic.Batch
}

type queued struct {
	traffic.Frame
	// packet identifies an incoming packet, which a packet socket gets even if the rules then drop it.
	packet packetID
}

func newQueue(snapLength int) *queue { return &queue{snapLength: snapLength} }

// kernelSnapLength is how much of a frame the queue needs to see.
func (q *queue) kernelSnapLength() int { return max(q.snapLength, headersLength) }

// add copies what the client may have of the frame. netns tells apart the pods that get one broadcast.
func (q *queue) add(f traffic.Frame, netns string) {
	item := queued{Frame: f}
	length := q.snapLength
	if !f.Outgoing {
		item.packet = identify(f.Data, netns)
	}
	if length == 0 {
		length = headersOf(f.Data)
	}
	length = min(length, len(f.Data))
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.memory+length+frameMemory > batchMemory {
		q.missed++
		return
	}
	item.Data = slices.Clone(f.Data[:length])
	q.frames = append(q.frames, item)
	q.memory = q.memory + length + frameMemory
}

func (q *queue) miss(frames uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.missed += frames
}

// report adds all but the frames of a batch. A slow client gets one sum for each limit.
func (q *queue) report(b traffic.Batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.news.Interfaces = append(q.news.Interfaces, b.Interfaces...)
	q.news.Examples = append(q.news.Examples, b.Examples...)
	q.news.Warnings = append(q.news.Warnings, b.Warnings...)
	for _, l := range b.Limited {
		isSame := func(other traffic.LimitDrops) bool {
			return other.Interface == l.Interface && other.Cause == l.Cause
		}
		if n := slices.IndexFunc(q.news.Limited, isSame); n >= 0 {
			q.news.Limited[n].Packets += l.Packets
		} else {
			q.news.Limited = append(q.news.Limited, l)
		}
	}
}

func (q *queue) warn(warnings ...string) { q.report(traffic.Batch{Warnings: warnings}) }

func (q *queue) takeNews() traffic.Batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	news := q.news
	q.news = traffic.Batch{}
	return news
}

func (q *queue) take() (frames []queued, missed uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	frames = q.frames
	missed = q.missed
	q.frames = nil
	q.memory = 0
	q.missed = 0
	return frames, missed
}

// forward sends the frames until the context ends, and then a last batch with its cause. It holds each frame back for
// one interval, in which the rules' verdict arrives.
func (q *queue) forward(ctx context.Context, send func(traffic.Batch) error) error {
	ticker := time.NewTicker(batchInterval)
	defer ticker.Stop()
	for held := []queued(nil); ; {
		var end string
		select {
		case <-ticker.C:
		case <-ctx.Done():
			time.Sleep(batchInterval) // The sockets report their last frames and losses.
			end = context.Cause(ctx).Error()
		}
		fresh, missed := q.take()
		batch := q.takeNews() // It has the interfaces of all frames so far.
		batch.Missed = missed
		batch.End = end
		all := append(held, fresh...)
		haveWaited := len(held)
		held = nil
		for n, f := range withoutDropped(all) {
			switch {
			case f.Data == nil:
			case n < haveWaited || batch.End != "":
				batch.Frames = append(batch.Frames, f.Frame)
			default:
				held = append(held, f)
			}
		}
		hasNews := len(batch.Interfaces)+len(batch.Examples)+len(batch.Warnings)+len(batch.Limited) > 0
		if !hasNews && len(batch.Frames) == 0 && missed == 0 && batch.End == "" {
			continue
		}
		slices.SortStableFunc(batch.Frames, func(a, b traffic.Frame) int { return cmp.Compare(a.UnixNano, b.UnixNano) })
		if err := send(batch); err != nil || batch.End != "" {
			return err
		}
	}
}

// withoutDropped clears the data of each incoming frame that the rules have also reported, so that it appears once.
func withoutDropped(frames []queued) []queued {
	dropped := map[packetID][]*queued{}
	for n, f := range frames {
		if f.Dropped != 0 && f.packet != (packetID{}) {
			dropped[f.packet] = append(dropped[f.packet], &frames[n])
		}
	}
	for n, f := range frames {
		if twins := dropped[f.packet]; f.Dropped == 0 && len(twins) > 0 {
			// The socket's frame has the real device and link layer. Neither is matched again.
			frames[n].Dropped = twins[0].Dropped
			frames[n].packet = packetID{}
			dropped[f.packet] = twins[1:]
			twins[0].Data = nil
		}
	}
	return frames
}
