// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/required"
)

const (
	// examineInterval limits how long a condition without a link event goes unnoticed.
	examineInterval = 10 * time.Second
	// rediscoveryTime is how long a restarted agent needs to see each fault again, including those inside pods.
	rediscoveryTime = 3 * examineInterval
	// batchDelay is how long changes are collected before the PFs are queried. Changes come in bursts from work that
	// kubelet or the runtime is waiting for. A link state that lasts less than this delay can be missed.
	batchDelay = 100 * time.Millisecond
)

// Events records events on the pod that uses a device.
type Events interface {
	// Unhealthy and Healthy report the new state of the row's device.
	Unhealthy(row *tables.DRAAllocation, message string)
	Healthy(row *tables.DRAAllocation, message string)
}

// Params holds the dependencies of a [Monitor].
type Params struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Table       statedb.RWTable[*tables.DeviceHealth]
	Devices     statedb.Table[*tables.DRADevice]
	Allocations statedb.Table[*tables.DRAAllocation]
	Reports     statedb.Table[*discovery.Report]
	// Examiners are the device managers that report health.
	Examiners map[types.DeviceManagerType]types.Examiner
	// ExamineShare returns conditions of a prepared share of a device, in addition to those that the device's manager
	// reports.
	ExamineShare func(types.Prepared) ([]types.Fault, error)
	// Pods checks the carrier of the examiners' devices inside pods.
	Pods Pods
	// FailedMembers gets the bond members that cannot pass traffic, after each observation.
	FailedMembers func(devices sets.Set[string])
	// Quarantine returns the reason for each quarantined device, by name, and a channel that is closed when the result
	// may have changed.
	Quarantine func() (map[string]string, <-chan struct{})
	Events     Events
	Metrics    *Metrics
}

// Monitor maintains the table of unhealthy devices. The table is initialized once every device has been examined.
type Monitor struct {
	Params
	// initialized completes the table's initializer.
	initialized func(statedb.WriteTxn)
	// requests receives a reply channel from each caller of Look.
	requests chan chan<- *observation

	// Only Run uses the following fields.

	// began is the time of the first observation.
	began      time.Time
	devices    map[string]conditions
	carriers   carriers
	unknownLog logging.Problems[string]
	// passedShares names the shares in which ExamineShare has found nothing since the last full examination.
	passedShares sets.Set[string]
	// answers has the last answer of each examiner that may still hold.
	answers map[types.DeviceManagerType]*examined
}

// New returns a monitor that does nothing until [Monitor.Run] is called.
func New(p Params) *Monitor {
	required.Fields(p)
	m := &Monitor{
		Params: p, requests: make(chan chan<- *observation), devices: map[string]conditions{},
		answers: map[types.DeviceManagerType]*examined{},
	}
	txn := p.DB.WriteTxn(p.Table)
	m.initialized = p.Table.RegisterInitializer(txn, "health")
	txn.Commit()
	return m
}

// Look examines all devices now and returns when the table is up to date. unknown holds, by name, the errors for
// devices that could not be examined. The error result means that conditions of any device may be missing.
func (m *Monitor) Look(ctx context.Context) (unknown map[string]error, _ error) {
	answer := make(chan *observation, 1)
	select {
	case m.requests <- answer:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case seen := <-answer:
		return seen.unknown, seen.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Run waits until the devices are known, and then maintains the table until the context ends.
func (m *Monitor) Run(ctx context.Context) error {
	txn := m.DB.ReadTxn()
	_, devices := m.Devices.Initialized(txn)
	_, allocations := m.Allocations.Initialized(txn)
	for _, initialized := range []<-chan struct{}{devices, allocations} {
		if !concurrency.Wait(ctx, initialized) {
			return nil
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	links := newLinkEvents()
	unwatched := maps.Clone(m.Examiners)

	full := time.NewTicker(examineInterval)
	defer full.Stop()
	var answers []chan<- *observation
	for fresh := true; ctx.Err() == nil; {
		for _, manager := range links.take() {
			delete(m.answers, manager)
		}
		seen := m.observe(ctx, fresh)
		if ctx.Err() != nil {
			break
		}
		// A manager without devices needs no link events, of which each pod causes many.
		for _, manager := range seen.examined {
			if e, found := unwatched[manager]; found {
				delete(unwatched, manager)
				watching.Go(panics.Guard(func() { links.follow(ctx, m.Logger, manager, e) }))
			}
		}
		m.reportFailedMembers(seen)
		until := m.update(seen)
		for _, answer := range answers {
			answer <- seen
		}
		answers = nil
		fresh = false
		select {
		case <-seen.changes[0]:
		case <-seen.changes[1]:
		case <-seen.changes[2]:
		case <-seen.changes[3]:
		case <-links.changed:
		case <-timerTo(until):
			clear(m.answers) // Ask again, to confirm that the condition has lasted.
			continue
		case <-full.C:
			fresh = true
			continue
		case answer := <-m.requests:
			answers = append(answers, answer)
			fresh = true
			continue
		case <-ctx.Done():
		}
		concurrency.Sleep(ctx, batchDelay)
		select {
		case <-links.changed: // the next observation covers these events
		default:
		}
	}
	return nil
}

// timerTo returns a channel that fires at t, or nil if t is zero.
func timerTo(t time.Time) <-chan time.Time {
	if t.IsZero() {
		return nil
	}
	return time.After(time.Until(t))
}

// update applies an observation to the table, and returns the next time at which a delay expires. Devices that could
// not be examined keep their state.
func (m *Monitor) update(seen *observation) (until time.Time) {
	if why := seen.whyUnknown(); why == "" {
		m.unknownLog.Solved()
	} else {
		m.Logger.Log(context.Background(), m.unknownLog.Level(why, slog.LevelWarn), "Cannot check the health of devices, retrying", "error", why)
	}
	now := time.Now()
	txn := m.DB.WriteTxn(m.Table)
	defer txn.Abort()
	var report []func()
	changed := make(map[string]bool, len(seen.faults))
	for name, faults := range seen.faults {
		d, known := m.devices[name]
		if !known {
			d = conditions{}
			m.devices[name] = d
		}
		var next time.Time
		changed[name], next = d.step(now, faults)
		if !next.IsZero() && (until.IsZero() || next.Before(until)) {
			until = next
		}
	}
	// A row depends on the conditions of the device's bond peers too, so first advance the state machines of all
	// devices.
	for name := range seen.faults {
		before, _, found := m.Table.Get(txn, tables.HealthByDevice(name))
		redundant := m.hasWorkingPeer(name, seen) && !m.devices[name].lostLease()
		if !changed[name] && (!found || before.Redundant == redundant) {
			continue
		}
		row := m.devices[name].row(name)
		if row != nil {
			row.Redundant = redundant
		}
		report = append(report, m.write(txn, name, row))
	}
	for name := range m.devices {
		if _, there := seen.faults[name]; !there && seen.unknown[name] == nil {
			delete(m.devices, name)
			report = append(report, m.write(txn, name, nil))
		}
	}
	if m.initialized != nil {
		until = m.initialize(txn, now, until)
	}
	txn.Commit()
	for _, f := range report {
		f()
	}
	return until
}

// initialize marks the table as initialized once the conditions found at startup have either become active or
// disappeared. A restarted agent thus neither publishes an unhealthy device for a moment nor evicts pods for a link
// flap. It returns the time of the next observation.
func (m *Monitor) initialize(txn statedb.WriteTxn, now, until time.Time) time.Time {
	if m.began.IsZero() {
		m.began = now
	}
	if due := m.began.Add(debounceDelay); !until.IsZero() && now.Before(due) {
		if due.Before(until) {
			return due
		}
		return until
	}
	m.initialized(txn)
	m.initialized = nil
	return until
}

// write stores the device's row, or deletes it if row is nil. It returns a function that reports the change.
func (m *Monitor) write(txn statedb.WriteTxn, name string, row *tables.DeviceHealth) func() {
	before, _, _ := m.Table.Get(txn, tables.HealthByDevice(name))
	switch {
	case row != nil:
		m.Table.Insert(txn, row)
	case before != nil:
		m.Table.Delete(txn, before)
	default:
		return func() {}
	}
	return func() { m.report(name, before, row) }
}

// report announces a change of a device's health in the log, in the metrics and in events on the pods that use the
// device.
func (m *Monitor) report(name string, before, after *tables.DeviceHealth) {
	m.Metrics.changed(before, after)
	if after == nil {
		m.Logger.Info("Device is healthy again", "device", name, "causes", before.Causes())
	} else if before == nil || !slices.Equal(before.Causes(), after.Causes()) {
		m.Logger.Warn("Device is unhealthy", "device", name, "causes", after.Causes(), "reason", after.Message())
	}
	for row := range m.Allocations.All(m.DB.ReadTxn()) {
		if row.DeviceName != name && row.Inventoried() != name {
			continue
		}
		if after == nil {
			m.Events.Healthy(row, fmt.Sprintf("device %s of pool %s is healthy again", name, row.Pool))
		} else if !m.wasReported(row, after) {
			m.Events.Unhealthy(row, fmt.Sprintf("device %s of pool %s: %s", name, row.Pool, after.Message()))
		}
	}
}

// wasReported reports whether the fault has lasted since the agent's previous run, which has put it in the claim.
func (m *Monitor) wasReported(row *tables.DRAAllocation, health *tables.DeviceHealth) bool {
	fault := health.Faults[0]
	reason := string(fault.Cause)
	if health.Redundant {
		reason = claimdevices.ReasonBondDegraded
	}
	return row.FormerHealth == reason && fault.Since.Sub(m.began) < rediscoveryTime
}
