// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/logging"
)

const (
	// actionTimeout bounds one action, which may wait for the API server or for the lock of a claim.
	actionTimeout = 5 * time.Second
	// minRetry and maxRetry bound the pause after a failed action.
	minRetry, maxRetry = 50 * time.Millisecond, 2 * time.Second
)

// follower runs the protocol for one Address. Only its own goroutine uses the fields after observing.
type follower struct {
	*Keeper
	name string
	// latest is the last version that the watch or a request has returned.
	latest    concurrency.Watchable[version]
	observing sync.Mutex // guards the writes of latest

	memory          serviceaddress.Memory
	tested, checked serviceaddress.Result
	holding         holding
	failedAdds      failedAdds
	listener        listener
	failing         logging.Problems[string]
}

// version is an object as the API server has had it.
type version struct {
	isKnown bool
	// object is nil if it is missing.
	object *address
}

func newFollower(k *Keeper, name string) *follower { return &follower{Keeper: k, name: name} }

// observe takes a version from the watch.
func (f *follower) observe(object *address) {
	f.observing.Lock()
	defer f.observing.Unlock()
	f.latest.Set(version{isKnown: true, object: object})
}

// observeAfter takes the answer to a request, unless the watch has delivered something since the version before. That
// could be newer than the answer, and the watch would not repeat it.
func (f *follower) observeAfter(before, answer *address) {
	f.observing.Lock()
	defer f.observing.Unlock()
	if latest, _ := f.latest.Get(); latest.object == before {
		f.latest.Set(version{isKnown: true, object: answer})
	}
}

// run returns when the context ends, or when the node has no part in the addresses any more.
func (f *follower) run(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer f.listener.stop()
	watching.Go(panics.Guard(func() { f.Objects.Follow(ctx, f.name, f.observe) }))

	f.findHolding()
	retry := concurrency.NewBackoff(minRetry, maxRetry)
	for ctx.Err() == nil {
		var wake wakers
		var seen version
		seen, wake.object = f.latest.Get()
		_, wake.rows = f.Allocations.AllWatch(f.DB.ReadTxn())
		_, wake.reserved = f.Reserved()
		status := f.statusOf(seen.object)
		if !f.holding.exists() && !slices.Contains(serviceaddress.Nodes(status), f.Node) {
			var isRetired bool
			isRetired, wake.annotations = f.retire(f.name)
			if isRetired {
				return
			}
		}
		if !seen.isKnown { // Nothing moves before the API server has answered.
			wake.wait(ctx)
			continue
		}

		var node serviceaddress.Node
		node, wake.hearing = f.describeNode(ctx, seen.object, status)
		decision := serviceaddress.Decide(status, node)
		f.tested = serviceaddress.Result{}
		f.checked = serviceaddress.Result{}
		if err := f.act(ctx, seen.object, decision); err != nil {
			f.logFailure(ctx, err)
			wake.at = time.Now().Add(retry.Next())
			wake.wait(ctx)
			continue
		}
		f.memory = decision.Memory
		if decision.Action == serviceaddress.Wait {
			retry.Reset()
			wake.at = earliest(decision.Until, f.maintainHolding())
			wake.wait(ctx)
		}
	}
}

// statusOf returns what the protocol decides on. A missing object has no term, so the pod keeps its addresses until the
// operator creates the object again. It yields if the addresses have gone to a claim or to another namespace.
func (f *follower) statusOf(object *address) serviceaddress.Status {
	if object == nil {
		return serviceaddress.Status{}
	}
	if object.Spec.Service == "" || (f.holding.exists() && f.holding.namespace != object.Spec.Namespace) {
		return serviceaddress.Status{Term: math.MaxInt64}
	}
	return object.Status
}

// describeNode also starts or stops the standby's questions. The channel is closed when their result changes.
func (f *follower) describeNode(ctx context.Context, object *address, status serviceaddress.Status,
) (serviceaddress.Node, <-chan struct{}) {
	node := serviceaddress.Node{
		Name: f.Node, Now: time.Now(), Holding: f.describeHolding(), Tested: f.tested, Checked: f.checked, Memory: f.memory,
	}
	node.HasLostDevice = object != nil && f.hasLostDevice(object)
	_, node.HolderLink = f.interfaceOf(object, status.Holder)
	standby, link := f.interfaceOf(object, status.Standby)
	node.StandbyLink = link
	if link == serviceaddress.LinkPresent && serviceaddress.Asks(status, f.Node) {
		f.listener.follow(ctx, f.Neighbors, standby.Link(), status)
	} else {
		f.listener.stop()
	}
	heard, changed := f.listener.heard.Get()
	node.Hears = heard == answers
	node.IsSilent = heard == silent
	return node, changed
}

// wakers are the reasons to decide again. Each may be zero.
type wakers struct {
	object, rows, reserved, hearing, annotations <-chan struct{}
	at                                           time.Time
}

func (w wakers) wait(ctx context.Context) {
	var due <-chan time.Time
	if !w.at.IsZero() {
		due = time.After(time.Until(w.at))
	}
	select {
	case <-w.object:
	case <-w.rows:
	case <-w.reserved:
	case <-w.hearing:
	case <-w.annotations:
	case <-due:
	case <-ctx.Done():
	}
}

// earliest ignores a time that is zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
