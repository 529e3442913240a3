// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tuning

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ReasonNotRestored is a published device whose card has not taken its original tuning back.
const ReasonNotRestored = "TuningNotRestored"

// reviewInterval is how often the devices with leftovers are read again.
const reviewInterval = 10 * time.Second

// ErrGone ends a [Leftover], because its device no longer exists.
var ErrGone = errors.New("the device no longer exists")

// Leftover is the tuning that a release could not restore.
type Leftover struct {
	Manager, Device, Interface string
	// Want is the original tuning, and Cause the error of its restore.
	Want  nic.Settings
	Cause error
	// Read returns the device's present settings, or none while its interface is in a pod. The error may be [ErrGone].
	Read func() (nic.Settings, error)
}

// hasEnded reports whether the card shows each original value. A card that gives no answer has proved nothing.
func (l *Leftover) hasEnded() bool {
	now, err := l.Read()
	if err != nil {
		return errors.Is(err, ErrGone)
	}
	for name := range l.Want {
		if _, known := now[name]; !known {
			return false
		}
	}
	return len(l.Want.Mismatches(now)) == 0
}

// Leftovers reports the node's leftovers for as long as they last. The zero value has none.
type Leftovers struct {
	mu       sync.Mutex // guards byDevice
	byDevice map[string]*Leftover
	changes  concurrency.Signal
}

// Add reports a leftover. It does nothing on nil, which stands for a program that reports no status.
func (all *Leftovers) Add(l Leftover) {
	if all == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byDevice == nil {
		all.byDevice = map[string]*Leftover{}
	}
	if earlier := all.byDevice[l.Device]; earlier != nil { // The later claim has recorded the leftover as original.
		l.Want = maps.Clone(l.Want)
		maps.Copy(l.Want, earlier.Want)
	}
	all.byDevice[l.Device] = &l
	all.changes.Notify()
}

// Run removes the leftovers that have ended, until the context ends.
func (all *Leftovers) Run(ctx context.Context) {
	for {
		changed := all.changes.Changed()
		leftovers := all.list()
		for _, l := range leftovers {
			if l.hasEnded() {
				all.remove(l)
			}
		}
		if (len(leftovers) == 0 && !concurrency.Wait(ctx, changed)) || !concurrency.Sleep(ctx, reviewInterval) {
			return
		}
	}
}

func (all *Leftovers) list() []*Leftover {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.SortedFunc(maps.Values(all.byDevice), func(a, b *Leftover) int {
		return strings.Compare(a.Device, b.Device)
	})
}

func (all *Leftovers) remove(l *Leftover) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byDevice[l.Device] == l {
		delete(all.byDevice, l.Device)
		all.changes.Notify()
	}
}

// Problems returns the entries for the node's status, and a channel that is closed when they change. They are notices,
// because a tenant can cause them.
func (all *Leftovers) Problems() (problems []v2alpha1.Problem, changed <-chan struct{}) {
	changed = all.changes.Changed()
	for _, l := range all.list() {
		cause := strings.ReplaceAll(l.Cause.Error(), "\n", "; ")
		problems = append(problems, v2alpha1.Problem{
			Reason: ReasonNotRestored, Impact: v2alpha1.ImpactNotice, Manager: l.Manager, Interface: l.Interface,
			Message: problem.Sprintf("device %s is published without its original tuning: %s", l.Device, cause).
				Fix("while the device is free, set the values with ethtool, or restart the agent to accept them"),
		})
	}
	return problems, changed
}
