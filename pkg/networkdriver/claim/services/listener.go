// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/neighbor"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// hearing is what a standby's questions have shown.
type hearing int

const (
	unsure hearing = iota
	answers
	silent
)

// listener asks the holder on behalf of a standby. The zero value asks nobody.
type listener struct {
	heard concurrency.Watchable[hearing]

	subject subject
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// subject is everything that the questions depend on.
type subject struct {
	link            linkIdentity
	standby, holder serviceaddress.Pod
	term            int64
}

// follow starts the questions, unless they are running for the same subject.
func (l *listener) follow(ctx context.Context, neighbors Neighbors, link *types.Attachment, s serviceaddress.Status) {
	wanted := subject{identityOf(link), s.Standby, s.Holder, s.Term}
	if wanted == l.subject {
		return
	}
	l.stop()
	question, isValid := questionOf(s)
	if !isValid {
		return
	}
	l.subject = wanted
	ctx, l.cancel = context.WithCancel(ctx)
	l.running.Go(panics.Guard(func() {
		// Intervals are counted instead of time, so that an agent that was starved of CPU time sees no silence.
		quiet := 0
		neighbors.Watch(ctx, link, question, serviceaddress.AskInterval, func(answered bool) {
			quiet++
			switch {
			case answered:
				quiet = 1 // The answer came at the start of the interval.
				l.set(answers)
			case quiet >= serviceaddress.SilentIntervals:
				l.set(silent)
			default:
				l.set(unsure)
			}
		})
	}))
}

func questionOf(s serviceaddress.Status) (q neighbor.Question, isValid bool) {
	if len(s.Addresses) == 0 {
		return q, false
	}
	q.From, _ = netip.ParseAddr(s.Standby.Address)
	q.About, _ = netip.ParseAddr(s.Addresses[0])
	q.MAC, _ = net.ParseMAC(s.Holder.MAC)
	return q, q.MAC != nil && q.From.IsValid() && q.From.BitLen() == q.About.BitLen()
}

// set wakes the follower only for a change.
func (l *listener) set(now hearing) {
	if before, _ := l.heard.Get(); before != now {
		l.heard.Set(now)
	}
}

// stop also closes the socket, which keeps the pod's network namespace alive.
func (l *listener) stop() {
	if l.cancel == nil {
		return
	}
	l.cancel()
	l.running.Wait()
	l.cancel = nil
	l.subject = subject{}
	l.set(unsure)
}
