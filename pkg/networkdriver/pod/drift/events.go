// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
)

// This file lets the periodic scan skip the pods in which nothing has changed. A moment is no time of day, but the
// value of a counter that grows with each use. For example, pod A has the network namespace with ID 3, and pod B that
// with ID 4:
//
//  1. The scan of moment 10 finds the links of both pods correct, and the survey notes 10 for each.
//  2. Pod A deletes a route. The kernel queues an event on the socket, and the agent does nothing yet.
//  3. The next scan reads the queue at moment 20, and sets changed[3] to 20. That is later than 10, so the scan
//     examines pod A again. It skips pod B.
//  4. Later the queue overflows. The next scan opens a new socket, and sets complete to 30. Any change before moment 30
//     may have gone unnoticed, so that scan examines both pods.
//
// In step 3, an event can set three more fields to 20: addresses if it is about an address, wentDown if it shows a link
// that was set down, and elsewhere if it comes from a namespace in which the last scan found no device.

// eventsPerScan limits the CPU time that pods can take by changing their namespaces. Further events count as lost.
const eventsPerScan = 16384

var errFlood = errors.New("the pods change their network namespaces too often")

// moment orders events and reads. The zero moment precedes all others.
type moment uint64

// podEvents remembers when the kernel last reported a change in each network namespace. It has no goroutine: whoever
// needs the present moment reads the queued events first, and so knows of every earlier change. Without a socket, as
// in the zero value, everything counts as changed.
type podEvents struct {
	mu sync.Mutex // guards all fields; no call under it waits
	// mover is nil unless events are wanted.
	mover    *links.Mover
	socket   *eventSocket
	problems logging.Problems[string]
	// left is how many events may be read before the next scan.
	left int
	// clock is the latest moment.
	clock moment
	// complete is when the socket was opened. No event has been lost since.
	complete moment

	// changed has the last event of each namespace, by the host's ID of that namespace.
	changed map[int]moment
	// addresses is the last event about an address in any namespace.
	addresses moment
	// wentDown has, for each link, the last event that showed it being set down.
	wentDown map[linkInNamespace]moment
	// elsewhere is the last event in any namespace that is not followed. The host's namespace is among those, because
	// its events can come with an ID too.
	elsewhere moment

	// namespaceOf maps the path of each namespace in which the last scan has found links to its ID. followed has the
	// same IDs.
	namespaceOf map[string]int
	followed    map[int]bool
}

// linkInNamespace has the host's ID of a namespace, and the index of a link there.
type linkInNamespace struct{ namespace, index int }

// listen subscribes to events. With a nil mover, it ends the subscription.
func (e *podEvents) listen(m *links.Mover) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.close()
	e.mover = m
	e.renew()
}

// beginScan is [podEvents.now], and also renews a lost subscription.
func (e *podEvents) beginScan() moment {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.left = eventsPerScan
	e.read()
	e.renew()
	return e.tick()
}

// now returns a moment that follows all changes so far.
func (e *podEvents) now() moment {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.read()
	return e.tick()
}

func (e *podEvents) tick() moment {
	e.clock++
	return e.clock
}

// renew opens the socket if events are wanted and it is closed.
func (e *podEvents) renew() {
	if e.mover == nil || e.socket != nil {
		return
	}
	host, err := netnamespace.Open(e.mover.HostPath())
	if err == nil {
		defer host.Close()
		err = host.Do(func() (err error) {
			e.socket, err = openEventSocket()
			return err
		})
	}
	switch {
	case errors.Is(err, unix.EPERM):
		e.mover.Logger().Log(context.Background(), e.problems.Level(err.Error(), slog.LevelInfo),
			"Each scan examines all pods, which costs CPU time, because the agent lacks the capability NET_BROADCAST",
			"error", err)
	case err != nil:
		e.mover.Logger().Log(context.Background(), e.problems.Level(err.Error(), slog.LevelWarn),
			"Cannot follow the changes in pods, so each scan examines all pods", "error", err)
	default:
		e.problems.Solved()
		e.complete = e.tick()
		e.left = eventsPerScan
		if e.changed == nil {
			e.changed = map[int]moment{}
			e.wentDown = map[linkInNamespace]moment{}
		}
	}
}

// read records the queued events. After a loss, the socket stays closed until the next scan, so that the rest of a
// flood costs nothing.
func (e *podEvents) read() {
	for at := e.tick(); e.socket != nil; e.left-- {
		change, found, err := e.socket.Next()
		if found && e.left == 0 {
			err = errFlood
		}
		if err != nil {
			e.mover.Logger().Debug("Events of pods are lost, so all pods are examined", "error", err)
			e.close()
		}
		if !found {
			return
		}
		e.changed[change.Namespace] = at
		if change.IsAddress {
			e.addresses = at
		}
		if !e.followed[change.Namespace] {
			e.elsewhere = at
		}
		if change.WentDown != 0 {
			e.wentDown[linkInNamespace{change.Namespace, change.WentDown}] = at
		}
	}
}

func (e *podEvents) close() {
	if e.socket != nil {
		e.socket.Close()
		e.socket = nil
	}
}

// isCompleteSince reports whether no event after the moment has been lost.
func (e *podEvents) isCompleteSince(m moment) bool { return e.socket != nil && m > e.complete }

// changedSince reports whether a namespace may have changed.
func (e *podEvents) changedSince(m moment, namespace int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.isCompleteSince(m) || e.changed[namespace] > m
}

// addressChangedSince reports whether an address may have changed in any namespace.
func (e *podEvents) addressChangedSince(m moment) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.isCompleteSince(m) || e.addresses > m
}

// wentDownSince reports whether an event shows that the link was set down, and whether that event could not be lost.
func (e *podEvents) wentDownSince(m moment, link linkInNamespace) (down, certain bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.wentDown[link] > m, e.isCompleteSince(m)
}

// lastChange implements [Survey.LastChange].
func (e *podEvents) lastChange(netns string) moment {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.read()
	namespace, isFollowed := e.namespaceOf[netns]
	switch {
	case e.socket == nil || (netns != "" && !isFollowed):
		return e.tick()
	case isFollowed:
		return max(e.complete, e.elsewhere, e.changed[namespace])
	}
	return max(e.complete, e.elsewhere)
}

// follow sets the IDs of the pods' namespaces by their paths. It frees the memory for other namespaces, whose IDs a pod
// can choose.
func (e *podEvents) follow(namespaceOf map[string]int, before moment) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.namespaceOf = namespaceOf
	e.followed = make(map[int]bool, len(namespaceOf))
	for _, namespace := range namespaceOf {
		e.followed[namespace] = true
	}
	for namespace, at := range e.changed {
		if !e.followed[namespace] && at < before {
			e.elsewhere = max(e.elsewhere, at)
			delete(e.changed, namespace)
		}
	}
}

// forgetDownsExcept frees the memory for the links that pods have created themselves.
func (e *podEvents) forgetDownsExcept(followed map[linkInNamespace]bool, before moment) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.wentDown, func(link linkInNamespace, at moment) bool { return !followed[link] && at < before })
}
