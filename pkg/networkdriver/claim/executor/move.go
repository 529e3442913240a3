// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// move is the work on one device during an attach, a detach or a repair.
type move struct {
	// row is the row as it was found. now is a private copy that the work changes and [Executor.commit] writes.
	row, now *tables.DRAAllocation
	// link is the index that a physical link had on the host before the device was checked, or 0 if it was not there.
	link int
	// absent is true if the link was looked for and is not in place in any of the pod's sandboxes.
	absent bool
	// filteredAs is the interface name for which rules are installed, if any.
	filteredAs string
	// confirmed is true if the device has entered its pod with addresses that need no further address step.
	confirmed bool
	// setUpAgain is true if the device had to be set up again.
	setUpAgain bool
	// harm is why the device must leave its pod, after a drift that the agent could not correct.
	harm harm
	err  error
}

func begin(row *tables.DRAAllocation) *move {
	return &move{row: row, now: row.With(func(r *tables.DRAAllocation) { r.Error = "" })}
}

// message returns the move's error as its row and the claim's status have it.
func (m *move) message() string { return problem.Report(m.err).Error() }

// level returns the level at which to log the move's error. An error that the row already has is not logged again.
func (m *move) level(level slog.Level) slog.Level {
	if m.row.Error == m.message() {
		return slog.LevelDebug
	}
	return level
}

// firstError returns the error of the first move that has failed, or nil.
func firstError(moves []*move) error {
	for _, m := range moves {
		if m.err != nil {
			return fmt.Errorf("%s: %w", m.row.Describe(), m.err)
		}
	}
	return nil
}

func filter(moves []*move, keep func(*move) bool) []*move {
	return slices.DeleteFunc(slices.Clone(moves), func(m *move) bool { return !keep(m) })
}

// moveOf returns the move of the row's device, or nil.
func moveOf(row *tables.DRAAllocation, moves []*move) *move {
	for _, m := range moves {
		if m.row.Pool == row.Pool && m.row.DeviceName == row.DeviceName {
			return m
		}
	}
	return nil
}

// concurrently runs work for all items at the same time, and waits for them.
func concurrently[T any](items []T, work func(T)) {
	if len(items) == 0 {
		return
	}
	var others sync.WaitGroup
	defer others.Wait()
	for _, item := range items[1:] {
		others.Go(panics.Guard(func() { work(item) }))
	}
	work(items[0])
}

// commit writes the moves' rows to the table. It returns the moves whose row is gone or belongs to another claim.
func (e *Executor) commit(moves []*move) (lost []*move) {
	changes := make([]change, len(moves))
	for i, m := range moves {
		changes[i] = change{m.row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
			switch {
			case present == nil:
				lost = append(lost, m)
				return nil
			case m.err != nil:
				m.now.Error = m.message()
				m.now.PodFault = m.now.Attachment == nil && isPodFault(m.err)
				_, m.now.Drifted = errors.AsType[driftError](m.err)
			case m.now.Error == "":
				m.now.PodFault = false
				m.now.Drifted = false
			}
			if m.now.Attachment != nil {
				m.now.LostFrom = ""
				m.now.Advance(tables.EnterPod)
			}
			return m.now.With(func(*tables.DRAAllocation) {}) // rows in the table are immutable
		}}
	}
	if err := e.update(changes...); err != nil {
		e.log.Error("Cannot write a row of the allocation table", "error", err)
	}
	return lost
}

// isPodFault reports whether an attach failed because of the pod's own spec, claim, network or network namespace.
func isPodFault(err error) bool {
	_, inStep := errors.AsType[addressStepError](err)
	_, ofClock := errors.AsType[clockError](err)
	_, intercepts := errors.AsType[device.InterceptError](err)
	return inStep || ofClock || intercepts || errors.Is(err, links.ErrPodConflict) ||
		errors.Is(err, errNotTaken) || errors.Is(err, errSandboxedRuntime) || errors.Is(err, netpolicy.ErrOpenGuest)
}
