// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// harm is a reason to take a device out of its pod.
type harm string

const (
	wrongVLAN  harm = "it is in the wrong VLAN"
	intercepts harm = "it has an address that the node needs"
)

// driftError is the failure to correct a device's drift. cause is nil if no correction exists.
type driftError struct{ drift, cause error }

func (e driftError) Error() string {
	if e.cause == nil {
		return e.drift.Error()
	}
	return fmt.Sprintf("set the device up again, since %v: %v", e.drift, e.cause)
}

func (e driftError) Unwrap() error { return errors.Join(e.drift, e.cause) }

// verifyBeforeMove corrects drift on links that are about to be moved. It first records their interface indexes. A VF
// that is recreated after the check has a new index and no VLAN, so the move must refuse that VF.
func (e *Executor) verifyBeforeMove(ctx context.Context, moves []*move) {
	for _, m := range moves {
		if id := m.now.PreparedDevice.Link(); id.IsZero() || !id.Physical() {
			continue
		}
		m.link, m.err = e.deps.Links.HostIndex(ctx, m.now.PreparedDevice)
		if m.err != nil {
			m.err = fmt.Errorf("look for the link on the host: %w", m.err)
		}
	}
	for m, drift := range e.drifted(ctx, moves) {
		e.repair(ctx, m, drift)
	}
}

// repairDrift compares the devices with the kernel and repeats the setup of each device that differs, unless the device
// is idle or being released. It records a failure in the device's move.
func (e *Executor) repairDrift(ctx context.Context, moves []*move) {
	for m, drift := range e.drifted(ctx, moves) {
		if !isIdle(m.now, drift) {
			e.repair(ctx, m, drift)
		}
	}
}

// drifted yields the moves whose devices differ from their rows, except those that have failed or are being released.
func (e *Executor) drifted(ctx context.Context, moves []*move) iter.Seq2[*move, error] {
	var rows []*tables.DRAAllocation
	var of []*move
	for _, m := range moves {
		if !m.row.State.Releasing() && m.err == nil {
			rows = append(rows, m.now)
			of = append(of, m)
		}
	}
	return func(yield func(*move, error) bool) {
		if len(rows) == 0 {
			return
		}
		for i, drift := range e.deps.Devices.Check(ctx, rows) {
			if drift != nil && !yield(of[i], drift) {
				return
			}
		}
	}
}

func (e *Executor) repair(ctx context.Context, m *move, drift error) {
	if _, found := errors.AsType[device.InterceptError](drift); found {
		drift = problem.Errorf("%w", drift).
			Fix("exclude that address from the network and recreate the pod, or remove the address or route from the node")
		m.err = problem.InStage("setup", driftError{drift: drift})
		m.harm = intercepts
		return
	}
	correct := func(ctx context.Context) error { return e.setUpAgain(ctx, m) }
	if repairable, ok := errors.AsType[device.RepairableDrift](drift); ok {
		correct = repairable.Repair
	}
	if err := correct(ctx); err != nil {
		m.err = problem.InStage("setup", driftError{drift, err})
		if _, found := errors.AsType[types.WrongVLANError](drift); found {
			m.harm = wrongVLAN
		}
		return
	}
	if isIdle(m.now, drift) {
		return
	}
	if errors.Is(drift, routing.ErrRoutesOutdated) {
		e.log.Debug("The routes of a pod follow a change", "device", m.row.DeviceName, "pod", m.row.Pod())
		return
	}
	e.log.Warn("Device had drifted from its claim's configuration and was set up again", "device", m.row.DeviceName,
		"claim", m.row.Claim(), "pod", m.row.Pod(), "vlan", m.row.Config.VLAN(), "reason", drift)
}

func (e *Executor) logDrift(ctx context.Context, m *move) {
	e.log.Log(ctx, m.level(slog.LevelError), "Device does not match its claim", "device", m.row.DeviceName,
		"claim", m.row.Claim(), "pod", m.row.Pod(), "error", m.err)
}

// expel removes a device from its pod if the device sends into a network other than its claim's and cannot be
// corrected, or if it intercepts the node's traffic. The device is attached again once that has ended.
func (e *Executor) expel(ctx context.Context, m *move, all []*move) {
	if m.harm == "" || m.now.Attachment == nil {
		return
	}
	e.closeGates([]*move{m}, all...)
	if m.now.PreparedDevice.Link().IsZero() {
		// A userspace driver in the pod has opened the device.
		m.err = problem.Errorf("%w; the device has no interface that could be taken out of the pod", m.err).
			Fix("delete the pod")
		m.now.FormerError = ""
		if m.row.Error != m.message() && m.row.FormerError != m.message() {
			e.deps.Events.Warn(podOf(m.row), types.ReasonWrongVLAN,
				m.row.Describe()+": the device is in the wrong VLAN: "+m.err.Error())
		}
		return
	}
	ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	from := m.now.Attachment
	if err := e.moveOut(ctx, m, from.NetNS); err != nil {
		m.err = fmt.Errorf("%w; and it could not be taken out of the pod: %w", m.err, err)
		return
	}
	m.now.LostFrom = from.SandboxID
	if m.harm == intercepts { // A later release of the lease could end that of the node.
		m.now.Config = m.now.Config.WithLease(nil)
	}
	e.log.Error("Device is taken out of its pod", "reason", m.harm, "device", m.row.DeviceName,
		"claim", m.row.Claim(), "pod", m.row.Pod(), "error", m.err)
	e.deps.Events.Warn(podOf(m.row), types.ReasonExpelled,
		fmt.Sprintf("%s is taken out of the pod because %s: %v", m.row.Describe(), m.harm, m.err))
}

// ScanForDrift returns one row for each pod that has a device which seems to differ from its row. It reads each PF once
// and takes no locks, so it delays no other work.
func (e *Executor) ScanForDrift(ctx context.Context) []*tables.DRAAllocation {
	var rows []*tables.DRAAllocation
	for row := range e.table.All(e.db.ReadTxn()) {
		if !row.State.Releasing() {
			rows = append(rows, row)
		}
	}
	// A scan without rows still reads the kernel's events, whose queue must not be full when the first pod starts.
	var suspects []*tables.DRAAllocation
	seen := map[kubetypes.UID]bool{}
	for i, found := range e.deps.Devices.Examine(ctx, rows) {
		row := rows[i]
		if seen[row.PodUID] || e.Attaching(row.PodUID) {
			continue
		}
		if e.seemsToDiffer(ctx, row, found) {
			seen[row.PodUID] = true
			suspects = append(suspects, row)
		}
	}
	return suspects
}

// seemsToDiffer reports whether a scan has found the device in another state than its row records.
func (e *Executor) seemsToDiffer(ctx context.Context, row *tables.DRAAllocation, found drift.Finding) bool {
	return (found.Drift != nil && !isIdle(row, found.Drift)) ||
		row.Error != "" ||
		found.NeedsRestore ||
		(found.IsOutdated && e.mayDescribe(row)) ||
		e.clockChanged(row) ||
		(!found.InPod && (e.linkMisplaced(ctx, row) || e.sandboxGone(ctx, row)))
}

// linkMisplaced reports whether the device's link is not where the row records it. It skips a virtual link that only
// its pod can delete, because that deletion is intended. It does check a subinterface, which also disappears with its
// parent, for example when a bond is recreated. Finding a subinterface that its pod has moved elsewhere would require a
// search of all namespaces.
func (e *Executor) linkMisplaced(ctx context.Context, row *tables.DRAAllocation) bool {
	link := row.PreparedDevice.Link()
	if row.Attachment == nil || link.IsZero() {
		return false
	}
	if !link.Physical() && (row.Inventoried() == row.DeviceName || row.Attachment.Moved) {
		return false
	}
	place := links.InPod
	if row.Attachment.Moved {
		place = links.Elsewhere
	}
	seen, err := e.deps.Links.Locate(ctx, row.Attachment.NetNS, row.PreparedDevice)
	return err != nil || seen.Place != place
}

// sandboxGone reports whether the namespace that had the row's link is gone, and the link is deleted or on the host.
// containerd does not report the stop of a sandbox that predates its own restart. A link in another namespace does not
// count, because that may be the sandbox's namespace, whose path the agent cannot see.
func (e *Executor) sandboxGone(ctx context.Context, row *tables.DRAAllocation) bool {
	if row.Attachment == nil || e.deps.Links.CheckNetNS(row.Attachment.NetNS) == nil {
		return false
	}
	seen, err := e.deps.Links.Locate(ctx, row.Attachment.NetNS, row.PreparedDevice)
	return err == nil && (seen.Place == links.OnHost || seen.Place == links.Gone)
}

// RepairPod makes the kernel agree with the pod's rows after something else changed a device: it restores a VLAN on the
// PF, and moves the link of a recreated VF into the pod's running sandbox. The rows record what RepairPod cannot
// repair.
func (e *Executor) RepairPod(ctx context.Context, pod kubetypes.UID,
	sandboxesOf func(kubetypes.UID) []types.Sandbox,
) error {
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, MoveTimeout)
	defer cancel()
	rows, unlock, err := e.lockPod(ctx, pod)
	if err != nil {
		return err
	}
	defer unlock()
	// List the sandboxes under the locks, so that a sandbox that has just stopped does not get its devices back.
	known := sandboxesOf(pod)
	var living []types.Sandbox
	for _, s := range known {
		if e.deps.Links.CheckNetNS(s.NetNS) == nil {
			living = append(living, s)
		}
	}
	// Return a link to the host if the detach failed when its sandbox stopped, or if the runtime never reported the
	// stop.
	left := false
	for _, row := range rows {
		inKnown := slices.ContainsFunc(known, func(s types.Sandbox) bool { return attachedTo(row, s.ID) })
		detachFailed := row.Attachment != nil && row.Error != "" && !inKnown
		if detachFailed || e.sandboxGone(ctx, row) {
			left = true
			break
		}
	}
	if len(living) > 0 || left {
		missing, err := e.reconcilePod(ctx, rows, living)
		return errors.Join(err, e.attachMissing(ctx, missing, living))
	}
	// No link has to move, so the rows keep the errors of their last move.
	var moves []*move
	for _, row := range rows {
		m := begin(row)
		if !row.Drifted {
			m.now.Error = row.Error
		}
		moves = append(moves, m)
	}
	e.repairDrift(ctx, moves)
	var errs []error
	for _, m := range moves {
		if m.err != nil {
			e.logDrift(ctx, m)
		}
		errs = append(errs, m.err)
	}
	e.commit(moves)
	return errors.Join(errs...)
}
