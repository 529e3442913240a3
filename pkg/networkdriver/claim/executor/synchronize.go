// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// syncParallel is how many pods [Executor.SynchronizeFor] compares with the kernel at the same time.
const syncParallel = 4

// SynchronizeFor reconciles the table and the kernel with the runtime's sandboxes, to make up for events missed while
// the driver was down. It records devices that are in a sandbox or that their pod moved elsewhere, attaches devices
// that belong in a sandbox, and returns devices of deleted sandboxes to the host network namespace. Prepared devices
// whose pod has no sandbox yet stay unchanged. Failures are logged and recorded in the rows. A failed attach that waits
// for the network is left to [Executor.RepairPod].
//
// SynchronizeFor calls stopWaiting once
// only such waits and attaches that were already running are left.
func (e *Executor) SynchronizeFor(ctx context.Context, sandboxes []types.Sandbox, stopWaiting func()) {
	pods := map[kubetypes.UID][]types.Sandbox{}
	for row := range e.table.All(e.db.ReadTxn()) {
		pods[row.PodUID] = nil
	}
	for _, s := range sandboxes {
		if _, ok := pods[s.PodUID]; !ok {
			continue
		}
		if e.deps.Links.CheckNetNS(s.NetNS) != nil {
			s.NetNS = "" // runtimes also list stopped sandboxes
		}
		pods[s.PodUID] = append(pods[s.PodUID], s)
	}
	e.omitUnchanged(ctx, pods)
	slots := make(chan struct{}, syncParallel)
	var running, awaited sync.WaitGroup
	for _, uid := range slices.Sorted(maps.Keys(pods)) {
		slots <- struct{}{}
		awaited.Add(1)
		running.Go(panics.Guard(func() {
			if err := e.syncPod(ctx, uid, pods[uid], func() { <-slots }, awaited.Done); err != nil {
				e.log.Error("Pod could not be synchronized with the runtime", "podUID", uid, "error", err)
			}
		}))
	}
	awaited.Wait()
	stopWaiting()
	running.Wait()
}

// omitUnchanged deletes the pods whose devices are in their only sandbox and as their rows record them. An overloaded
// runtime drops the connection again and again. If each new one made the agent enter every pod, that load would cause
// the next timeout, and each connection holds up all pods of the node.
func (e *Executor) omitUnchanged(ctx context.Context, pods map[kubetypes.UID][]types.Sandbox) {
	rows, _ := e.Rows()
	if !slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return row.Attachment != nil }) {
		return // Only a device with a known sandbox can be unchanged.
	}
	changed := map[kubetypes.UID]bool{}
	for i, found := range e.deps.Devices.Examine(ctx, rows) {
		row := rows[i]
		sandboxes := pods[rows[i].PodUID]
		isAsRecorded := found.InPod && found.Drift == nil
		hasWorkLeft := row.Error != "" || row.State.Releasing() || row.Progress.Incomplete
		isInOnlySandbox := len(sandboxes) == 1 && sandboxes[0].NetNS != "" && attachedTo(row, sandboxes[0].ID)
		if !isAsRecorded || hasWorkLeft || !isInOnlySandbox {
			changed[row.PodUID] = true
		}
	}
	maps.DeleteFunc(pods, func(pod kubetypes.UID, _ []types.Sandbox) bool { return !changed[pod] })
}

// syncPod synchronizes one pod. It frees its slot before it attaches or waits for an attach, so that a pod with slow
// devices does not delay the others.
func (e *Executor) syncPod(ctx context.Context, uid kubetypes.UID, sandboxes []types.Sandbox,
	freeSlot, stopWaiting func(),
) error {
	freeSlot, stopWaiting = sync.OnceFunc(freeSlot), sync.OnceFunc(stopWaiting)
	defer stopWaiting()
	defer freeSlot()
	// The sandbox may appear while a confirmation holds the locks. This older list would then take its devices away.
	if e.attempts.isConfirming(uid) && !slices.ContainsFunc(sandboxes, func(s types.Sandbox) bool { return s.NetNS != "" }) {
		return nil
	}
	if e.Attaching(uid) {
		freeSlot()
		stopWaiting()
	}
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, MoveTimeout)
	defer cancel()
	rows, unlock, err := e.lockPod(ctx, uid)
	if err != nil {
		return err
	}
	defer unlock()
	missing, err := e.reconcilePod(ctx, rows, sandboxes)
	freeSlot()
	if slices.ContainsFunc(missing, e.waitsForNetwork) {
		stopWaiting()
		// The work queue retries an attach that has failed. On an overloaded node the runtime reconnects faster than
		// such attaches end, so they would pile up, and their load would make the next connection time out too.
		if slices.ContainsFunc(missing, func(row *tables.DRAAllocation) bool { return row.Error != "" }) {
			return err
		}
	}
	return errors.Join(err, e.attachMissing(ctx, missing, sandboxes))
}

// attachMissing attaches the rows' devices if it is clear which of the pod's sandboxes they belong in. The caller must
// hold the locks of the rows' claims.
func (e *Executor) attachMissing(ctx context.Context, rows []*tables.DRAAllocation, sandboxes []types.Sandbox) error {
	target, ok := lateTarget(sandboxes)
	if !ok || len(rows) == 0 {
		return nil
	}
	err := e.attempts.run(ctx, target,
		func(ctx context.Context) error { return e.attachRows(ctx, rows, target, Caller{}, nil) })
	if err == nil || errors.Is(err, errSandboxStopped) {
		return nil
	}
	// Kubelet reports only the closed gate.
	e.deps.Events.Warn(target, types.ReasonFailedAttach, problem.Report(err).Error())
	return err
}

// reconcilePod records where the pod's devices are, corrects their drift, and returns those in stopped sandboxes to the
// host. Its result is the rows that are ready to be attached. The caller must hold the locks of the rows' claims.
func (e *Executor) reconcilePod(ctx context.Context, rows []*tables.DRAAllocation, sandboxes []types.Sandbox,
) ([]*tables.DRAAllocation, error) {
	var moves []*move
	for _, row := range rows {
		moves = append(moves, e.forPod(begin(row)))
	}
	e.repairDrift(ctx, moves)
	inPlace := map[*move]bool{}
	var resumed []*move
	for _, m := range moves {
		loss := e.restoreLoss(m.now) // This comes first, because locate reads the addresses.
		var err error
		inPlace[m], err = e.locate(ctx, m, sandboxes)
		if err != nil {
			m.err = errors.Join(m.err, err)
		}
		// A previous run may have exited between the move and the rules.
		if inPlace[m] && m.err == nil && m.row.Attachment == nil &&
			!e.deps.Gate.WasOpened(m.row.ClaimUID, m.now.Attachment.SandboxID) {
			m.err = e.applyRulesTo([]*move{m}, podtraffic.Entered)
		} else if inPlace[m] && m.row.State.Unlocated() {
			resumed = append(resumed, m)
		}
		if m.row.Attachment == nil { // A link that is newly found may be damaged, and must not be reported as healthy.
			loss = e.restoreLoss(m.now)
		}
		if inPlace[m] && m.now.Attachment.Loss != loss {
			m.now.Attachment = new(*m.now.Attachment)
			m.now.Attachment.Loss = loss
		}
	}
	_ = e.applyRulesTo(resumed, podtraffic.Found) // The moves have the error.
	located := filter(moves, func(m *move) bool { return inPlace[m] && m.row.State.Unlocated() })
	e.markRulesPending(located)
	e.resumeDrops(located)
	// A gate closes even if the device cannot be attached again.
	e.closeGates(filter(moves, func(m *move) bool { return m.absent }), moves...)
	var (
		changed []*move
		missing []*tables.DRAAllocation
		failed  error
	)
	for _, m := range moves {
		e.expel(ctx, m, moves)
		switch {
		case m.err != nil:
			e.logDrift(ctx, m)
			failed = errors.Join(failed, fmt.Errorf("%s: %w", m.row.Describe(), m.err))
		case inPlace[m]:
		case m.row.Attachment == nil:
			m.now.Error = m.row.Error
			missing = append(missing, m.now)
			if !m.setUpAgain && m.now.State == m.row.State {
				continue
			}
		default:
			e.closeGates([]*move{m}, moves...)
			if e.deps.Links.CheckNetNS(m.row.Attachment.NetNS) != nil {
				e.leaveVLAN(ctx, "", m.now)
			}
			if m.err = e.moveOut(ctx, m, m.row.Attachment.NetNS); m.err != nil {
				failed = errors.Join(failed, fmt.Errorf("detach %s: %w", m.row.Describe(), m.err))
				break
			}
			missing = append(missing, m.now)
		}
		changed = append(changed, m)
	}
	e.commit(changed)
	// A bond does without a member that has failed outside the pod.
	blocks := func(m *move) bool { return m.err != nil && (m.row.Config.Bond == nil || m.now.Attachment != nil) }
	if len(rows) == 0 || slices.ContainsFunc(moves, blocks) {
		return nil, failed
	}
	if err := e.syncGates(rows[0].PodUID); err != nil {
		e.fail(rows, err)
		return nil, errors.Join(failed, err)
	}
	if slices.ContainsFunc(rows, releasing) {
		return nil, failed
	}
	return missing, failed
}

// fail records in the rows why their pod's containers are blocked. The periodic drift check tries to fix the cause.
func (e *Executor) fail(rows []*tables.DRAAllocation, failure error) {
	for _, row := range rows {
		e.editOrLog(row, func(now *tables.DRAAllocation) { setError(now, failure) })
	}
}

// locate finds the device and records its location in its move. It reports whether the device is in one of the
// sandboxes, or in a namespace that the pod has moved it to. A physical device without a link is an error.
func (e *Executor) locate(ctx context.Context, m *move, sandboxes []types.Sandbox) (inPlace bool, err error) {
	dev := m.now.PreparedDevice
	var seen links.Location
	looked := false
	for _, s := range sandboxes {
		switch {
		case s.NetNS == "":
			continue
		case hasNoLinkYet(m.row):
			looked = true
			continue
		case dev.Link().IsZero():
			if attachedTo(m.row, s.ID) {
				return true, nil
			}
			continue
		}
		seen, err = e.deps.Links.Locate(ctx, s.NetNS, dev)
		if err != nil {
			return false, err
		}
		if seen.Place == links.InPod && m.row.Attachment == nil && e.mayBeUnconfigured(m.row, s, seen) {
			looked = true
			continue
		}
		if seen.Place == links.InPod && m.row.Progress.Incomplete {
			return false, nil // a failed attach could not take the link out again
		}
		if seen.Place == links.InPod {
			e.recordLink(m, s, seen.Attachment)
			return true, nil
		}
		looked = true
	}
	switch {
	case seen.Place == links.Elsewhere:
		if i := slices.IndexFunc(sandboxes, func(s types.Sandbox) bool { return movedByPod(s, m.row) }); i >= 0 {
			m.now.Attachment = movedAttachment(sandboxes[i], m.row)
			return true, nil
		}
	case slices.ContainsFunc(sandboxes, func(s types.Sandbox) bool { return s.NetNS != "" && attachedTo(m.row, s.ID) }):
		// The device was in the pod, which is still running.
		m.now.Attachment = nil
		m.now.LostFrom = m.row.Attachment.SandboxID
		m.now.Progress = tables.Progress{}
	}
	m.absent = looked
	if looked {
		m.now.Advance(tables.MissPod)
	}
	if looked && seen.Place == links.Gone && dev.Link().Physical() {
		return false, fmt.Errorf("the device is lost: %s", seen.Why)
	}
	return false, nil
}

// mayBeUnconfigured reports whether a previous run of the agent may have exited between moving a link into the sandbox
// and adding its addresses or its RDMA device. An open gate proves that the attach had finished. A running container is
// no proof, because it may not list the claim. Once the gate is open and the pod has containers, the pod may have
// reconfigured the link.
func (e *Executor) mayBeUnconfigured(row *tables.DRAAllocation, s types.Sandbox, seen links.Location) bool {
	if row.Config.Bond != nil && seen.NoMaster {
		return true // the gate stays open while a member returns to its bond
	}
	workAfterMove := row.Config.InPod() != nil || row.Config.RDMA || row.Config.Bond != nil
	// A detach renames the link before it moves it.
	renamed := row.Config.PodIfName != "" && seen.Attachment.IfName == row.PreparedDevice.HostState().Name
	return (workAfterMove || renamed) && !(s.Populated && e.deps.Gate.WasOpened(row.ClaimUID, s.ID))
}

// movedByPod reports whether the pod has moved a link from this sandbox into another namespace. That is the case if the
// row records this sandbox. For an unlocated device, it is enough that the sandbox has containers, because a link that
// was never attached would be on the host.
func movedByPod(s types.Sandbox, row *tables.DRAAllocation) bool {
	return s.NetNS != "" && (attachedTo(row, s.ID) || row.State.Unlocated() && s.Populated)
}

// movedAttachment returns the attachment of a link that the pod has moved.
func movedAttachment(s types.Sandbox, row *tables.DRAAllocation) *types.Attachment {
	a := &types.Attachment{}
	if row.Attachment != nil {
		a = row.Attachment
	}
	a = inSandbox(s, a)
	a.Moved = true
	return a
}

// lateTarget returns the sandbox that the pod's devices belong in: the one with containers, or the only one. If that is
// ambiguous, the next CreateContainer call decides.
func lateTarget(sandboxes []types.Sandbox) (types.Sandbox, bool) {
	var candidates []types.Sandbox
	for _, s := range sandboxes {
		switch {
		case s.NetNS == "":
		case s.Populated:
			return s, true
		default:
			candidates = append(candidates, s)
		}
	}
	if len(candidates) != 1 {
		return types.Sandbox{}, false
	}
	return candidates[0], true
}
