// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/internal/util/stage"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// move is what is done about one device: its row as it was found, and as it is to be.
type move struct {
	row, now *tables.DRAAllocation
	// link is the index of the hardware's link on the host before the device was looked at, 0 if it was not there.
	link int
	// setUpAgain is true if the device had to be set up again.
	setUpAgain bool
	// wrongVLAN is true if the device is in a VLAN other than the claim's and the agent could not correct that.
	wrongVLAN bool
	err       error
}

func begin(row *tables.DRAAllocation) *move {
	return &move{row: row, now: row.With(func(r *tables.DRAAllocation) { r.Error = "" })}
}

// level is the level to log the move's error at: what the row said before is not said again with every try.
func (m *move) level(level slog.Level) slog.Level {
	if m.row.Error == m.err.Error() {
		return slog.LevelDebug
	}
	return level
}

// Attach puts all devices of the pod into the sandbox, or none. What is in place is not touched.
func (e *Executor) Attach(ctx context.Context, s Sandbox) error {
	return e.AttachLate(ctx, s, func() bool { return true })
}

// AttachLate is [Executor.Attach] for a sandbox that the runtime is not waiting on and that may have stopped. It checks
// whether the sandbox still exists at a point when no [Executor.Detach] can be running for it.
func (e *Executor) AttachLate(ctx context.Context, s Sandbox, still func() bool) error {
	rows, unlock, err := e.lockPod(ctx, s.PodUID)
	if err != nil {
		return fmt.Errorf("pod %s: %w", s.Pod(), err)
	}
	defer unlock()
	if len(rows) == 0 || !still() {
		return nil
	}
	if err := e.deps.Links.CheckNetNS(s.NetNS); err != nil {
		return fmt.Errorf("pod %s: %s: %w", s.Pod(), describe(rows[0]), err)
	}
	return e.attachRows(ctx, rows, s)
}

// attachRows needs the locks of the rows' claims.
func (e *Executor) attachRows(ctx context.Context, rows []*tables.DRAAllocation, s Sandbox) error {
	if i := slices.IndexFunc(rows, releasing); i >= 0 {
		return fmt.Errorf("%s: the claim is being unprepared, its devices stay out of the pod", describe(rows[i]))
	}
	// A record says which pod a device is for, and whoever may write the claim's status may write records.
	if i := slices.IndexFunc(rows, func(row *tables.DRAAllocation) bool { return row.ClaimNamespace != s.PodNamespace }); i >= 0 {
		return fmt.Errorf("%s: the claim is not in the namespace of pod %s", describe(rows[i]), s.Pod())
	}
	var moves []*move
	for _, row := range rows {
		if !attachedTo(row, s.ID) {
			moves = append(moves, begin(row))
		}
	}
	e.verifyBeforeMove(ctx, moves)
	for _, m := range moves {
		e.expel(ctx, m) // it may be in a former sandbox
	}
	for _, m := range moves {
		if row := m.row; e.attach(ctx, m, s) != nil {
			e.undo(ctx, moves, s)
			e.discardOrphans(ctx, e.commit(moves), s)
			e.log.Log(ctx, m.level(slog.LevelError), "Device could not be attached to its pod", "device", row.DeviceName, "claim", row.Claim(),
				"pod", s.Pod(), "sandbox", s.ID, "error", m.err)
			return fmt.Errorf("%s: %w", describe(row), m.err)
		}
	}
	err := e.describe(claimsOf(rows), moves)
	if err == nil {
		err = e.openGates(claimsOf(rows), moves, s.holds(&types.Attachment{}))
	}
	if err != nil {
		for _, m := range moves {
			m.err = err
		}
		e.undo(ctx, moves, s)
		e.discardOrphans(ctx, e.commit(moves), s)
		return err
	}
	if lost := e.commit(moves); len(lost) > 0 {
		e.discardOrphans(ctx, lost, s)
		return fmt.Errorf("%s: the claim was unprepared meanwhile", describe(lost[0].row))
	}
	for _, m := range moves {
		e.deps.Links.Announce(m.now.Attachment, m.now.Config)
		e.log.Info("Device attached to its pod", "device", m.row.DeviceName, "claim", m.row.Claim(), "pod", s.Pod(),
			"sandbox", s.ID, "interface", m.now.Attachment.IfName)
	}
	return nil
}

func releasing(row *tables.DRAAllocation) bool { return row.Releasing }

// attach moves one device into the namespace, and returns the move's error.
func (e *Executor) attach(ctx context.Context, m *move, s Sandbox) error {
	if m.err == nil {
		e.moveIn(ctx, m, s)
	}
	return m.err
}

func (e *Executor) moveIn(ctx context.Context, m *move, s Sandbox) {
	start := e.deps.Clock.Now()
	defer func() { e.metrics.observe("attach", e.deps.Clock.Now().Sub(start), m.err) }()

	if m.now.Attachment != nil {
		// The pod's sandbox was recreated and the old one has not been stopped yet.
		if err := e.detach(ctx, m.now.Attachment.NetNS, m.now); err != nil {
			m.err = stage.In("detach", fmt.Errorf("take the link out of the pod's former sandbox %s: %w", m.now.Attachment.SandboxID, err))
			return
		}
		m.now.Attachment = nil
		if e.verifyBeforeMove(ctx, []*move{m}); m.err != nil {
			return
		}
	}
	if m.now.PreparedDevice.Link().IsZero() {
		m.now.Attachment = s.holds(&types.Attachment{})
		return
	}
	attachment, err := e.deps.Links.Attach(ctx, s.NetNS, m.now.PreparedDevice, m.link, m.row.Config)
	if errors.Is(err, podnet.ErrLinkGone) {
		if m.err = stage.In("fetch", e.recover(ctx, m)); m.err != nil {
			return
		}
	}
	if errors.Is(err, podnet.ErrLinkGone) || errors.Is(err, podnet.ErrLinkReplaced) {
		if e.verifyBeforeMove(ctx, []*move{m}); m.err != nil {
			return
		}
		attachment, err = e.deps.Links.Attach(ctx, s.NetNS, m.now.PreparedDevice, m.link, m.row.Config)
	}
	if err != nil {
		m.err = stage.In("move", err)
		return
	}
	m.now.Attachment = s.holds(attachment)
	m.now.Attachment.Again, m.now.LostFrom = m.now.LostFrom == s.ID, ""
}

// recover retrieves a link that is neither on the host nor in the sandbox, which happens when the pod's previous
// sandbox disappeared unnoticed. It searches for the link of a PCI device. It recreates a virtual link, which was
// deleted with the sandbox.
func (e *Executor) recover(ctx context.Context, m *move) error {
	if m.now.PreparedDevice.Link().Physical() {
		if err := e.deps.Links.Detach(ctx, "", m.now.PreparedDevice); err != nil {
			return fmt.Errorf("fetch the link, which is not on the host: %w", err)
		}
		return nil
	}
	if err := e.setUpAgain(ctx, m); err != nil {
		return fmt.Errorf("set the device up again, since its link is gone: %w", err)
	}
	return nil
}

// undo detaches what was attached to the sandbox, even if the deadline has passed. A device that does not return to the
// host network namespace keeps its attachment, so that the detach is retried.
func (e *Executor) undo(ctx context.Context, moves []*move, s Sandbox) {
	ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	for _, m := range moves {
		if m.now.Attachment == nil || m.now.Attachment.SandboxID != s.ID {
			continue
		}
		if err := e.detach(ctx, m.now.Attachment.NetNS, m.now); err != nil {
			m.err = errors.Join(m.err, fmt.Errorf("bring the link back to the host: %w", err))
			continue
		}
		m.now.Attachment = nil
	}
}

// discard takes back everything that was done for rows which are no longer there: nobody would free it otherwise.
func (e *Executor) discardOrphans(ctx context.Context, lost []*move, s Sandbox) {
	e.undo(ctx, lost, s)
	for _, m := range lost {
		if !m.setUpAgain {
			continue
		}
		if err := e.freeInTime(ctx, m.now); err != nil {
			e.log.Error("Cannot release a device that was set up again for a claim that no longer exists",
				"device", m.row.DeviceName, "claim", m.row.Claim(), "error", err)
		}
	}
}

// Detach returns the devices in the sandbox to the host network namespace. It leaves the devices in a newer sandbox of
// the pod alone. A device that fails to return keeps its attachment, and its row records the error.
func (e *Executor) Detach(ctx context.Context, s Sandbox) error {
	rows, unlock, err := e.lockPod(ctx, s.PodUID)
	if err != nil {
		return err
	}
	defer unlock()
	if e.deps.Links.CheckNetNS(s.NetNS) != nil {
		s.NetNS = "" // there is none to look into; the ones remembered count
	}

	var (
		moves  []*move
		failed error
	)
	for _, row := range rows {
		from := s.NetNS
		switch {
		case attachedTo(row, s.ID):
			from = row.Attachment.NetNS
		case row.Attachment != nil || s.NetNS == "" || row.PreparedDevice.Link().IsZero():
			continue
		default:
			// The table does not know of an attachment, which does not mean that there is none.
			if seen, err := e.deps.Links.Locate(ctx, s.NetNS, row.PreparedDevice); err != nil || seen.Place != podnet.InPod {
				continue
			}
		}
		m := begin(row)
		moves = append(moves, m)
		if m.err = e.detach(ctx, from, row); m.err != nil {
			failed = errors.Join(failed, fmt.Errorf("detach %s: %w", describe(row), m.err))
			continue
		}
		m.now.Attachment = nil
		if !row.Config.AllocateOnly { // which its CNI plugin brings back
			e.log.Info("Device is back from its pod", "device", row.DeviceName, "claim", row.Claim(), "pod", s.Pod(),
				"sandbox", s.ID)
		}
	}
	e.commit(moves)
	if slices.ContainsFunc(rows, releasing) {
		e.sandboxEnded.Notify()
	}
	return failed
}

// detach brings a row's link home, after the gate to it was closed. A virtual link that ended with its namespace has nothing
// left to bring, and what a CNI plugin has put there is for that to bring.
func (e *Executor) detach(ctx context.Context, netns string, row *tables.DRAAllocation) (err error) {
	e.deps.Gate.CloseGate(row.ClaimUID)
	dev := row.PreparedDevice
	if dev.Link().IsZero() || row.Config.AllocateOnly {
		return nil
	}
	start := e.deps.Clock.Now()
	defer func() { e.metrics.observe("detach", e.deps.Clock.Now().Sub(start), err) }()
	if err := e.deps.Links.Detach(ctx, netns, dev); err != nil && !errors.Is(err, podnet.ErrLinkGone) {
		return stage.In("move", err)
	}
	if err := e.deps.Links.RemoveRules(netns, dev, row.Config); err != nil {
		// What is left leads nowhere, and does not keep the device from the next pod.
		e.log.Warn("Rules of a device are left in the pod that it has left", "device", row.DeviceName, "pod", row.Pod(), "error", err)
	}
	return nil
}

// commit writes the rows as they are to be. It returns those whose row is gone or belongs to another claim.
func (e *Executor) commit(moves []*move) (lost []*move) {
	changes := make([]change, len(moves))
	for i, m := range moves {
		changes[i] = change{m.row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
			switch {
			case present == nil:
				lost = append(lost, m)
				return nil
			case m.err != nil:
				m.now.Error = m.err.Error()
				m.now.PodFault = m.now.Attachment == nil && isPodFault(m.err)
			case m.now.Error == "":
				m.now.PodFault = false
			}
			m.now.Held = m.now.Held || m.now.Attachment != nil
			return m.now
		}}
	}
	if err := e.update(changes...); err != nil {
		e.log.Error("Allocation row could not be written", "error", err)
	}
	return lost
}

// isPodFault reports whether an attach failed because of the pod's own spec, claim or network namespace.
func isPodFault(err error) bool {
	return errors.Is(err, podnet.ErrPodConflict) || errors.Is(err, errNotTaken)
}
