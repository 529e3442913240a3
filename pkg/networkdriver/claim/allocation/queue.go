// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// workers is how many claims get a background step at the same time. A release can block for 30 seconds, so there are
// enough workers that several stuck devices do not delay the other claims.
const workers = 16

// moveTimeout is how long a worker waits for devices to move. An attach can wait much longer, for example for a DHCP
// server, and such pods must not occupy the workers that other claims need.
const moveTimeout = 2 * time.Second

// recheckTimeout bounds one recheck of a quarantined device.
const recheckTimeout = 30 * time.Second

// Key identifies an item of the work queue. It has either a claim's UID or the name of a quarantined device, whose
// journal entry may be too damaged to name a claim.
type Key struct {
	Claim  kubetypes.UID
	Device string
	// Interface narrows the key to the claim's interface with that ID, which has a schedule of its own.
	Interface string
	// Rule narrows it further to the interface's rule with that name.
	Rule string
}

func (k Key) String() string {
	if k.Device != "" {
		return "device " + k.Device
	}
	if k.Rule != "" {
		return "the " + k.Rule + " of device " + k.Interface
	}
	if k.Interface != "" {
		return "the interface of device " + k.Interface
	}
	return "claim " + string(k.Claim)
}

// tracked is what the manager remembers about a key between two decisions.
type tracked struct {
	schedule              schedule
	drifted, sandboxEnded bool
	// driftedPod is the pod in which the scan last found drift.
	driftedPod   kubetypes.UID
	podInterface interfaceState
}

// Enable allows the steps to run from now on. The agent enables each step once it knows enough to run it safely.
func (m *Manager) Enable(steps ...Step) {
	m.mu.Lock()
	for _, step := range steps {
		m.enabled[step] = true
	}
	m.mu.Unlock()
	m.enqueueAll()
}

// Run runs the background steps until the context ends. It queues a claim whenever one of the claim's rows changes.
func (m *Manager) Run(ctx context.Context) error {
	changes, err := m.Executor.Changes()
	if err != nil {
		return fmt.Errorf("follow table %s: %w", tables.AllocationTableName, err)
	}
	defer changes.Close()
	defer m.Executor.FollowPods()()
	queue := workqueue.NewTypedDelayingQueue[Key]()
	m.mu.Lock()
	m.queue = queue
	m.mu.Unlock()
	var running sync.WaitGroup
	defer m.Executor.EndConfirmations()
	defer m.running.Wait()
	defer running.Wait()
	defer queue.ShutDown()
	for range workers {
		running.Go(panics.Guard(func() { m.work(ctx, queue) }))
	}

	sandboxEnded := m.Executor.SandboxEnded()
	known := map[kubetypes.UID][]*tables.DRAAllocation{}
	m.enqueueAll()
	for {
		claims, changed := m.Executor.ChangedClaims(changes)
		for _, claim := range claims {
			rows := m.Executor.RowsOfClaim(claim)
			m.enqueueChanged(known[claim], rows)
			m.enqueueChanged(rows, known[claim])
			m.enqueueRules(known[claim], rows)
			known[claim] = rows
			if len(rows) == 0 {
				delete(known, claim)
			}
		}
		select {
		case <-changed:
		case <-sandboxEnded:
			sandboxEnded = m.Executor.SandboxEnded()
			current, _ := m.Executor.Rows()
			for _, row := range current {
				if row.State.Releasing() {
					m.enqueue(Key{Claim: row.ClaimUID}, func(t *tracked) { t.sandboxEnded = true })
				}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// enqueueChanged queues the keys of the rows that others lacks. Rows are immutable, so a changed row is a new pointer.
func (m *Manager) enqueueChanged(rows, others []*tables.DRAAllocation) {
	unchanged := sets.New(others...)
	for _, row := range rows {
		if !unchanged.Has(row) {
			for _, key := range keysOf(row, rows) {
				m.enqueue(key, nil)
			}
		}
	}
}

// ScanForDrift compares all prepared devices with the kernel once, and queues a repair for each pod that needs one.
func (m *Manager) ScanForDrift(ctx context.Context) {
	defer m.running.Begin("the scan for device drift")()
	for _, row := range m.Executor.ScanForDrift(ctx) {
		m.enqueue(Key{Claim: row.ClaimUID}, func(t *tracked) {
			t.drifted = true
			t.driftedPod = row.PodUID
		})
	}
}

// Quarantined reports a quarantined device, which is then rechecked periodically until its quarantine ends.
func (m *Manager) Quarantined(device string) { m.enqueue(Key{Device: device}, nil) }

// enqueue asks for a decision about the key. observe, if not nil, first records what has happened.
func (m *Manager) enqueue(key Key, observe func(*tracked)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tracked[key]
	if observe != nil {
		observe(&t)
	}
	m.tracked[key] = t
	if m.queue != nil {
		m.queue.Add(key)
	}
}

func (m *Manager) enqueueAll() {
	for _, key := range m.keys() {
		m.enqueue(key, nil)
	}
}

// keys returns all keys that may need a step, sorted.
func (m *Manager) keys() []Key {
	m.mu.Lock()
	keys := sets.KeySet(m.tracked)
	m.mu.Unlock()
	rows, _ := m.Executor.Rows()
	for _, row := range rows {
		keys.Insert(keysOf(row, rows)...)
	}
	keys.Insert(m.ruleKeys(rows)...)
	for _, claim := range m.Executor.ClaimsToReprepare() {
		keys.Insert(Key{Claim: claim.UID})
	}
	return slices.SortedFunc(maps.Keys(keys), func(a, b Key) int { return cmp.Compare(a.String(), b.String()) })
}

func (m *Manager) work(ctx context.Context, queue workqueue.TypedDelayingInterface[Key]) {
	for {
		key, shutdown := queue.Get()
		if shutdown {
			return
		}
		workCtx := ctx
		if m.BeforeWork != nil {
			workCtx = m.BeforeWork(ctx, key)
		}
		if wait := m.reconcile(workCtx, key); wait > 0 {
			queue.AddAfter(key, wait)
		}
		queue.Done(key)
	}
}

// reconcile runs the steps that are due for the key, and decides again after each. It returns the time until the next
// step, or 0 if none is scheduled.
func (m *Manager) reconcile(ctx context.Context, key Key) time.Duration {
	for ctx.Err() == nil {
		state, ref := m.stateOf(key)
		m.mu.Lock()
		t := m.tracked[key]
		t.follow(state.podInterface.Interface)
		seen := state.podInterface.Interface // Unlike t.podInterface, this also has an interface without a link.
		state.schedule = t.schedule
		state.podInterface = t.podInterface
		d := decide(state, observed{now: m.Now(), enabled: m.enabled, drifted: t.drifted, sandboxEnded: t.sandboxEnded})
		if d.schedule == (schedule{}) && state.unpreparedAt.IsZero() && !state.quarantined &&
			t.podInterface.Members == nil && t.podInterface.runs[StepRules].cancel == nil {
			delete(m.tracked, key)
		} else {
			m.tracked[key] = tracked{schedule: d.schedule, driftedPod: t.driftedPod, podInterface: t.podInterface}
		}
		m.mu.Unlock()
		if d.step == noStep {
			return d.requeueAfter
		}
		if key.Interface != "" {
			m.startInterfaceStep(ctx, d.step, key, seen)
			continue
		}

		m.runStep(ctx, d.step, key, ref, state, t.driftedPod)

		m.mu.Lock()
		t = m.tracked[key]
		t.schedule = t.schedule.after(d.step, m.Now())
		m.tracked[key] = t
		m.mu.Unlock()
	}
	return 0
}

// stateOf collects the state of the key, except for its schedule. The reference is zero for an absent claim.
func (m *Manager) stateOf(key Key) (state claimState, ref tables.ClaimRef) {
	if key.Device != "" {
		return claimState{quarantined: m.Restorer.isQuarantined(key.Device)}, ref
	}
	if key.Interface != "" {
		state.podInterface.Interface, _ = podinterface.Find(key.Interface, m.Executor.RowsOfClaim(key.Claim))
		if key.Rule != "" {
			state.isForRule = true
			state.ruleOutdated = m.Executor.RuleOutdated(m.Executor.Rule(key.Rule), state.podInterface.Interface)
		}
		return state, ref
	}
	// The marker is set before the last row is deleted, so reading in this order cannot miss both.
	state.rows = m.Executor.RowsOfClaim(key.Claim)
	if len(state.rows) > 0 {
		ref = state.rows[0].ClaimRef()
	}
	for _, claim := range m.Executor.ClaimsToReprepare() {
		if claim.UID == key.Claim {
			state.needsReprepare = true
			ref = claim
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	state.unpreparedAt = m.unpreparedAt[key.Claim]
	return state, ref
}

// runStep runs one step and logs its failure. The schedule takes care of the retry.
func (m *Manager) runStep(ctx context.Context, step Step, key Key, ref tables.ClaimRef, state claimState,
	driftedPod kubetypes.UID) {
	defer m.running.Begin(fmt.Sprintf("step %s for %s", step, key))()
	switch step {
	case StepForget:
		m.clearNeedsReprepare(key.Claim)
	case StepRepair:
		m.repair(ctx, driftedPod)
	case StepRelease:
		if err := m.Executor.RetryRelease(ctx, key.Claim, m.SandboxesOf); err != nil {
			m.Logger.Warn("Cannot release the claim's devices; will retry", "claimUID", key.Claim, "error", err)
		}
	case StepReassign:
		if err := m.reassign(ctx, ref, state); err != nil {
			m.Logger.Warn("Cannot give the claim's devices to the pod that waits for them; will retry",
				"claim", ref, "error", err)
		}
	case StepReleaseOrphan:
		if err := m.Executor.ReleaseIfOrphaned(ctx, state.rows); err != nil {
			m.Logger.Warn("Cannot check or release a claim whose devices are in no pod; will retry",
				"claim", ref, "error", err)
		}
	case StepRecheck:
		ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
		defer cancel()
		if err := m.Restorer.Recheck(ctx, key.Device); err != nil {
			m.Logger.Warn("Cannot recheck a quarantined device; will retry", "device", key.Device, "error", err)
		}
	}
}

// repair corrects the drift of a pod's devices. After a failure, the next scan finds the pod again.
func (m *Manager) repair(ctx context.Context, pod kubetypes.UID) {
	failed := func(err error) {
		level := slog.LevelWarn
		if slices.ContainsFunc(m.Executor.RowsOfPod(pod), func(row *tables.DRAAllocation) bool { return row.Error != "" }) {
			level = slog.LevelDebug // The claim has the error, which would otherwise be logged at each scan.
		}
		m.Logger.Log(ctx, level, "Cannot repair the pod's devices; will retry", "podUID", pod, "error", err)
	}
	err := m.awaitMove(ctx, "repair of pod "+string(pod), func(ctx context.Context) error {
		return m.Executor.RepairPod(ctx, pod, func(pod kubetypes.UID) []types.Sandbox {
			sandboxes, _ := m.SandboxesOf(pod) // no link moves until the runtime has listed its sandboxes
			return sandboxes
		})
	}, failed)
	if err != nil {
		failed(err)
	}
}

// awaitMove runs work that may move devices. It returns nil if the work is slow and continues in the background. The
// function failedLate then gets its error, unless the agent is stopping.
func (m *Manager) awaitMove(ctx context.Context, what string, work func(context.Context) error, failedLate func(error),
) error {
	_, err := m.running.Await(ctx, what, moveTimeout, func() error {
		ctx, cancel := context.WithTimeout(ctx, executor.MoveTimeout)
		defer cancel()
		return work(ctx)
	}, func(err error) {
		if err != nil && ctx.Err() == nil {
			failedLate(err)
		}
	})
	return err
}
