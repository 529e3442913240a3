// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// followInterval is how often a stream reads the limits' counters, and looks for new pods and for a sandbox that has
// gone without the runtime's notice.
const followInterval = time.Second

// follow closes the sockets of each interface that leaves its pod. A stream of a network also gets its new pods, and
// any other ends with its last interface. follow returns the cause of the end.
func (s *stream) follow(ctx context.Context, r traffic.Request) error {
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()
	for {
		txn := s.DB.ReadTxn()
		_, changed := s.Allocations.AllWatch(txn)
		s.opened = slices.DeleteFunc(s.opened, func(o *opened) bool {
			isGone := !o.isPresent(s.Allocations.List(txn, tables.AllocationsByPod(o.podUID)))
			if isGone {
				o.close()
			}
			return isGone
		})
		if len(s.opened) == 0 && r.Pod != "" {
			return errors.New("no pod has the devices any more")
		}
		select {
		case <-ctx.Done():
			s.countLimits(s.current(r))
			return context.Cause(ctx)
		case <-changed:
		case <-ticker.C:
			targets := s.current(r)
			if r.Pod == "" {
				s.openNew(ctx, targets)
			}
			s.countLimits(targets)
		}
	}
}

func (s *stream) current(r traffic.Request) []target {
	targets, _, _ := choose(r, statedb.Collect(s.Allocations.All(s.DB.ReadTxn()))) // The first batch had the obstacles.
	return targets
}

func (s *stream) find(t target) *opened {
	for _, o := range s.opened {
		if o.podUID == t.podUID && o.sandbox == t.sandbox && o.tables == t.tables {
			return o
		}
	}
	return nil
}

// openNew only warns of a failure, because one pod that is stopping must not hide the others of its network.
func (s *stream) openNew(ctx context.Context, targets []target) {
	for _, t := range targets {
		if _, err := os.Stat(t.netns); err != nil || s.find(t) != nil {
			continue
		}
		if err := s.open(ctx, t); err != nil {
			s.queue.warn(err.Error())
			s.opened = append(s.opened, &opened{target: t, close: func() {}, hasFailed: true})
		}
	}
}

// countLimits reports what the bandwidth limits have dropped since the last call. Their queues only count, so these
// drops have no frames. The first reading of an interface is its baseline.
func (s *stream) countLimits(targets []target) {
	for _, t := range targets {
		o := s.find(t)
		if o == nil || o.hasFailed {
			continue
		}
		counted, err := s.readLimit(t)
		if err != nil { // The pod is stopping.
			continue
		}
		for _, cause := range []traffic.Cause{traffic.BandwidthEgress, traffic.BandwidthIngress} {
			if o.limited != nil && counted[cause] > o.limited[cause] {
				s.queue.report(traffic.Batch{Limited: []traffic.LimitDrops{{
					Interface: o.number, UnixNano: time.Now().UnixNano(), Cause: cause,
					Packets: counted[cause] - o.limited[cause],
				}}})
			}
		}
		o.limited = counted
	}
}

func (s *stream) readLimit(t target) (map[traffic.Cause]uint64, error) {
	limit := t.podInterface.Config().Bandwidth()
	if limit == (types.Bandwidth{}) {
		return map[traffic.Cause]uint64{}, nil
	}
	var counts map[string]firewall.Counts
	if limit.Egress != 0 {
		var err error
		counts, err = s.rules.Counts(t.netns)
		if err != nil {
			return nil, err
		}
	}
	return s.Limits.Drops(t.podInterface, counts[t.netns])
}
