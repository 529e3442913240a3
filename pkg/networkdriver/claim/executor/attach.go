// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// AttachFor puts all devices of the pod into the sandbox, or none, and then opens their gates. It does not touch a
// device that is already there. It can take many seconds, so a caller that has to answer sooner runs it in the
// background. [Executor.Detach] cancels it. If an attach to the same sandbox is running, AttachFor shares its result.
func (e *Executor) AttachFor(ctx context.Context, s types.Sandbox, caller Caller) error {
	if err := e.attempts.join(ctx, s); err != nil {
		return err
	}
	return e.attempts.run(ctx, s, func(ctx context.Context) error {
		var confirming []*attempt
		rows, unlock, err := e.lockPodWith(ctx, s.PodUID, func(ctx context.Context, claims []kubetypes.UID) (func(), error) {
			unlock, err := e.takeLocks(ctx, claims)
			confirming = e.attempts.confirming(claims...)
			return unlock, err
		})
		if err != nil {
			return fmt.Errorf("pod %s: %w", s.Pod(), err)
		}
		defer unlock()
		if len(rows) == 0 || caller.Exists != nil && !caller.Exists() {
			return nil
		}
		if err := e.deps.Links.CheckNetNS(s.NetNS); err != nil {
			return fmt.Errorf("pod %s: %s: %w", s.Pod(), rows[0].Describe(), err)
		}
		return e.attachRows(ctx, rows, s, caller, confirming)
	})
}

// Attaching reports whether an attach to a sandbox of the pod is running, or the confirmation that precedes it.
func (e *Executor) Attaching(pod kubetypes.UID) bool { return e.attempts.running(pod) }

// attachRows attaches the rows' devices. The caller must hold the locks of the rows' claims, and name their
// running confirmations.
func (e *Executor) attachRows(ctx context.Context, rows []*tables.DRAAllocation, s types.Sandbox, caller Caller,
	confirming []*attempt,
) error {
	var moves []*move
	for _, row := range rows {
		switch {
		case row.State.Releasing():
			return fmt.Errorf("%s: the claim is being unprepared, its devices stay out of the pod", row.Describe())
		case row.ClaimNamespace != s.PodNamespace:
			// The pod of a restored row may come from the claim's status, which is untrusted.
			return fmt.Errorf("%s: the claim is not in the namespace of pod %s", row.Describe(), s.Pod())
		case !attachedTo(row, s.ID) || row.Progress.Incomplete:
			moves = append(moves, e.forPod(begin(row)))
		}
	}
	if err := e.enter(ctx, claimsOf(rows), moves, s, caller, confirming); err != nil {
		if errors.Is(context.Cause(ctx), errSandboxStopped) {
			err = errSandboxStopped
			for _, m := range moves {
				m.err = nil // nothing is wrong with the device
			}
		}
		e.undo(ctx, moves, s)
		e.discardOrphans(ctx, e.commit(moves), s)
		for _, m := range moves {
			if m.err != nil {
				e.log.Log(ctx, m.level(slog.LevelError), "Device could not be attached to its pod",
					"device", m.row.DeviceName, "claim", m.row.Claim(), "pod", s.Pod(), "sandbox", s.ID, "error", m.err)
			}
		}
		return err
	}
	if lost := e.commit(moves); len(lost) > 0 {
		e.discardOrphans(ctx, lost, s)
		return fmt.Errorf("%s: the claim was unprepared meanwhile", lost[0].row.Describe())
	}
	for _, i := range e.interfacesOf(moves) {
		if row := i.Row(); row.Attachment != nil {
			e.deps.Links.Announce(row.Attachment, row.Config)
		}
	}
	for _, m := range moves {
		e.log.Info("Device attached to its pod", "device", m.row.DeviceName, "claim", m.row.Claim(), "pod", s.Pod(),
			"sandbox", s.ID, "interface", m.now.Attachment.IfName)
	}
	return nil
}

// enter brings the devices into the sandbox and opens their gates. The caller undoes a failure.
func (e *Executor) enter(ctx context.Context, claims []kubetypes.UID, moves []*move, s types.Sandbox, caller Caller,
	confirming []*attempt,
) error {
	if err := e.checkRuntime(moves, s); err != nil {
		cancelAll(confirming)
		awaitConfirmations(ctx, confirming, moves)
		return err
	}
	stopWatching := e.watchForDelay(claims, moves, s, caller)
	awaitConfirmations(ctx, confirming, moves)
	err := e.moveAll(ctx, moves, s)
	openedEarly := stopWatching()
	if err == nil {
		if err = e.updateMetadata(claims, moves); err == nil {
			err = e.openGates(claims, moves, s)
		}
		for _, m := range moves {
			m.err = err
		}
	}
	if err != nil && openedEarly {
		e.closeGates(moves)
	}
	return err
}

// moveAll runs the phases of an attach, and stops at the first phase that fails for any device. Within a phase, the
// devices proceed concurrently.
func (e *Executor) moveAll(ctx context.Context, moves []*move, s types.Sandbox) error {
	e.verifyBeforeMove(ctx, moves)
	for _, m := range moves {
		e.expel(ctx, m, moves) // the device may be in a former sandbox
	}
	if err := firstError(moves); err != nil {
		return err
	}
	e.closeGates(filter(moves, func(m *move) bool { return m.now.Attachment != nil }))
	if err := e.applyRulesAhead(moves, s); err != nil {
		return err
	}
	concurrently(moves, func(m *move) {
		start := e.deps.Clock.Now()
		e.moveIn(ctx, m, s)
		e.metrics.observe("attach", e.deps.Clock.Now().Sub(start), m.err)
	})
	if err := firstError(moves); err != nil {
		return err
	}
	if err := e.applyRulesTo(moves, podtraffic.Entered); err != nil {
		return err
	}
	if err := e.completeInterfaces(ctx, moves, s); err != nil {
		return err
	}
	return e.applyRulesTo(moves, podtraffic.Configured)
}

// moveIn moves one device into the sandbox, from the host or from a former sandbox of the pod.
func (e *Executor) moveIn(ctx context.Context, m *move, s types.Sandbox) {
	if former := m.now.Attachment; former != nil {
		// The pod's sandbox was recreated and the old one has not been stopped yet.
		if err := e.moveOut(ctx, m, former.NetNS); err != nil {
			m.err = problem.InStage("detach",
				fmt.Errorf("take the link out of the pod's former sandbox %s: %w", former.SandboxID, err))
			return
		}
		e.verifyBeforeMove(ctx, []*move{m})
		if m.err != nil {
			return
		}
	}
	m.now.Advance(tables.ChangeLink)
	if m.now.PreparedDevice.Link().IsZero() && !m.now.Config.RDMA {
		m.now.Attachment = inSandbox(s, &types.Attachment{})
		return
	}
	m.confirmed = e.isConfirmed(m.now)
	config := configWithMAC(m.now)
	incomplete := e.configuresAfterMove(m.now)
	if s.ID == "" { // Nothing uses RDMA in a temporary namespace, and such a device is slow to move.
		config.RDMA = false
	}
	if incomplete {
		config = withoutAddresses(config)
	}
	if m.filteredAs != "" {
		config.PodIfName = m.filteredAs // the host may have renamed a link that would keep its name
	}
	attachment, err := e.attachLink(ctx, m, s, config)
	if errors.Is(err, links.ErrLinkGone) {
		if m.err = problem.InStage("fetch", e.recover(ctx, m)); m.err != nil {
			return
		}
	}
	if errors.Is(err, links.ErrLinkGone) || errors.Is(err, links.ErrLinkReplaced) {
		e.verifyBeforeMove(ctx, []*move{m})
		if m.err != nil {
			return
		}
		attachment, err = e.attachLink(ctx, m, s, config)
	}
	if err != nil {
		m.err = problem.InStage("move", err)
		return
	}
	m.now.Attachment = inSandbox(s, attachment)
	m.now.Progress = tables.Progress{Incomplete: incomplete}
	m.now.Attachment.Again = m.now.LostFrom == s.ID
}

// attachLink moves a link into the sandbox. If that fails there, a VF leaves its VLAN before it returns to the host.
func (e *Executor) attachLink(ctx context.Context, m *move, s types.Sandbox, config types.DeviceConfig,
) (*types.Attachment, error) {
	return e.deps.Links.Attach(ctx, s.NetNS, m.now.PreparedDevice, m.link, config, func() {
		if m.row.State.Held() { // Containers may be running.
			return
		}
		ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		e.leaveVLAN(ctx, s.NetNS, m.now)
	})
}

// recover retrieves a link that is neither on the host nor in the sandbox, which happens when the pod's previous
// sandbox disappeared unnoticed. It searches for the link of a PCI device. It recreates a virtual link, which was
// deleted with the sandbox.
func (e *Executor) recover(ctx context.Context, m *move) error {
	if m.now.PreparedDevice.Link().Physical() {
		if err := e.deps.Links.Detach(ctx, "", m.now.PreparedDevice); err != nil {
			return fmt.Errorf("return the link from another network namespace to the host: %w", err)
		}
		return nil
	}
	if err := e.setUpAgain(ctx, m); err != nil {
		return fmt.Errorf("set the device up again, since its link is gone: %w", err)
	}
	return nil
}

// undo detaches what was attached to the sandbox, even if the context has ended. A device that does not return to the
// host network namespace keeps its attachment, so that the detach is retried.
func (e *Executor) undo(ctx context.Context, moves []*move, s types.Sandbox) {
	ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	for _, m := range moves {
		if m.err != nil && m.now.Attachment == nil && !m.row.State.Held() { // The link may never have left the host.
			e.leaveVLAN(ctx, "", m.now)
		}
	}
	moves = filter(moves, func(m *move) bool { return attachedTo(m.now, s.ID) })
	e.closeGates(moves)
	e.releaseLeases(ctx, moves)
	concurrently(moves, func(m *move) {
		if !m.row.State.Held() { // The gate has kept the claim's containers from starting.
			e.leaveVLAN(ctx, s.NetNS, m.now)
		}
		if err := e.moveOut(ctx, m, s.NetNS); err != nil {
			m.now.Progress.Incomplete = e.configuresAfterMove(m.now)
			m.err = errors.Join(m.err, fmt.Errorf("return the link to the host: %w", err))
		}
	})
}

// discardOrphans undoes the work on devices whose rows were removed meanwhile. No later release would find them.
func (e *Executor) discardOrphans(ctx context.Context, lost []*move, s types.Sandbox) {
	e.undo(ctx, lost, s)
	for _, m := range lost {
		if !m.setUpAgain {
			continue
		}
		if err := e.rollBackSetUp(ctx, m.now); err != nil {
			e.log.Error("Cannot release a device that was set up again for a claim that no longer exists",
				"device", m.row.DeviceName, "claim", m.row.Claim(), "error", err)
		}
	}
}
