// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package tap streams the frames of pods' devices to a client of the agent's local API. It changes nothing in a pod: a
// packet socket gets the frames of each device, and the rules always offer their drops to nfnetlink_log.
//
// Sockets keep a network namespace alive, so they close with their pod, whatever the client does.
package tap

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// maxStreams bounds the CPU time and the memory that watching can take from the agent.
	maxStreams = 4
	// socketMemory is shared by the packet sockets of a stream, and each gets at least minSocketMemory.
	socketMemory, minSocketMemory = 8 << 20, 256 << 10
)

// Taps serves the streams of an agent. Set all exported fields before the first call.
type Taps struct {
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	// Rules returns the kernel as the pods' rules use it.
	Rules  func() firewall.Kernel
	Limits drops.Limits

	logs    dropLogs
	mu      sync.Mutex // guards streams
	streams int
}

func (t *Taps) admit() (done func(), _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.streams == maxStreams {
		return nil, problem.Errorf("the node already runs %d captures, which is its limit", maxStreams).
			Fix("end a kubectl ndev capture or observe")
	}
	t.streams++
	return func() { t.mu.Lock(); defer t.mu.Unlock(); t.streams-- }, nil
}

// Stream sends batches until the request's time is over, its pod is gone, the context ends, or send fails. It sends
// nothing if it refuses the request.
func (t *Taps) Stream(ctx context.Context, r traffic.Request, send func(traffic.Batch) error) error {
	targets, warnings, err := choose(r, statedb.Collect(t.Allocations.All(t.DB.ReadTxn())))
	if err != nil {
		return err
	}
	done, err := t.admit()
	if err != nil {
		return err
	}
	defer done()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)

	s := &stream{Taps: t, queue: newQueue(r.SnapLength), running: &running}
	s.memory = max(socketMemory/len(targets), minSocketMemory)
	s.rules = t.Rules()
	s.queue.warn(warnings...)
	if r.Pod == "" {
		s.openNew(ctx, targets)
	} else {
		for _, target := range targets {
			if err := s.open(ctx, target); err != nil {
				return err
			}
		}
	}
	if !s.rules.Logs {
		s.queue.warn(problem.Sprintf("dropped frames are not marked, and those that the pod sends are missing").
			Fix("install the kernel modules nft_log and nfnetlink_log, and restart the agent"))
	}
	s.countLimits(targets)
	first := s.queue.takeNews()
	// The last batch waits for the last count of the limits' drops.
	following, stopFollowing := context.WithCancelCause(context.WithoutCancel(ctx))
	running.Go(panics.Guard(func() {
		defer stopFollowing(nil) // The stream also ends after a panic.
		cause := s.follow(ctx, r)
		end(cause)
		stopFollowing(cause)
	}))
	if r.Duration > 0 {
		defer time.AfterFunc(r.Duration, panics.Guard(func() { end(errors.New("the time is over")) })).Stop()
	}
	if err := send(first); err != nil {
		return err
	}
	return s.queue.forward(following, send)
}

// stream has the sockets of one request.
type stream struct {
	*Taps
	rules   firewall.Kernel
	queue   *queue
	memory  int
	running *sync.WaitGroup
	opened  []*opened
	// interfaces counts those that the client has been told of.
	interfaces int
}

type opened struct {
	target
	close func()
	// number is that of the target's first interface in the stream, unless the target has failed to open.
	number    int
	hasFailed bool
	// limited has the last counters of the target's bandwidth limit.
	limited map[traffic.Cause]uint64
}

// open starts to capture one interface, until the context ends or the interface leaves its pod.
func (s *stream) open(ctx context.Context, t target) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		if err != nil {
			stop()
			err = fmt.Errorf("capture in pod %s: %w", t.pod, err)
		}
	}()
	first := s.interfaces
	for _, l := range t.links {
		socket, err := openPacketSocket(t.netns, l.index, s.queue.kernelSnapLength(), s.memory)
		if err != nil {
			return err
		}
		number := s.interfaces
		s.interfaces++
		s.queue.report(traffic.Batch{Interfaces: []traffic.Interface{{Pod: t.pod, Name: l.name, Network: t.network}}})
		s.running.Go(panics.Guard(func() { socket.copyTo(ctx, s.queue, number) }))
	}
	if s.rules.Logs {
		leave, err := s.logs.listen(t.netns, s.memory, &listener{tables: t.tables, queue: s.queue, number: first})
		if err != nil {
			s.queue.warn(fmt.Sprintf("the drops of pod %s are missing: %v", t.pod, err))
		} else {
			s.running.Go(panics.Guard(func() { <-ctx.Done(); leave() }))
		}
	}
	if s.rules.KeepsExamples {
		examples, err := s.rules.Examples(t.netns, t.tables)
		if err != nil {
			s.queue.warn(fmt.Sprintf("the earlier drops of pod %s are missing: %v", t.pod, err))
		}
		for n := range examples {
			examples[n].Interface = first
		}
		s.queue.report(traffic.Batch{Examples: examples})
	}
	s.opened = append(s.opened, &opened{target: t, close: stop, number: first})
	return nil
}
