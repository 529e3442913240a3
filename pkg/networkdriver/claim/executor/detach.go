// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Detach cancels any attach to a sandbox that is ending, and returns its devices to the host network namespace,
// concurrently. It leaves the devices in a newer sandbox of the pod alone. A device that fails to return keeps its
// attachment, and its row records the error.
func (e *Executor) Detach(ctx context.Context, s types.Sandbox) error {
	e.attempts.cancel(s)
	rows, unlock, err := e.lockPod(ctx, s.PodUID)
	if err != nil {
		return err
	}
	defer unlock()
	if !e.Alive(s) {
		s.NetNS = "" // only the namespaces that the rows record can be searched
	}
	var moves []*move
	for _, row := range rows {
		if e.isIn(ctx, row, s) {
			m := begin(row)
			if row.Attachment != nil && s.NetNS != "" { // The runtime is about to remove the path that the row has.
				m.now.Attachment = inSandbox(s, row.Attachment)
			}
			moves = append(moves, m)
		} else if row.WaitsOnHost() {
			e.leaveVLAN(ctx, "", row)
		}
	}
	e.closeGates(moves)
	e.endDrops(moves)
	unreleased := e.releaseLeases(ctx, moves)
	concurrently(moves, func(m *move) {
		from := s.NetNS
		if m.now.Attachment != nil {
			from = m.now.Attachment.NetNS
		}
		e.leaveVLAN(ctx, from, m.now)
		// The rules and bonds end with the sandbox, and its pod decides what their removal would cost.
		if m.err = e.takeLink(ctx, from, m.now); m.err == nil {
			m.recordReturn()
		} else {
			m.now.Attachment = m.row.Attachment
		}
	})
	concurrently(unreleased, func(i podinterface.Interface) {
		e.logUnreleased(i, e.releaseWithoutPod(ctx, i, moveOf(i.Present()[0], moves)))
	})
	var errs []error
	for _, m := range moves {
		switch {
		case m.err != nil:
			errs = append(errs, fmt.Errorf("detach %s: %w", m.row.Describe(), m.err))
		case !m.row.Config.AllocateOnly: // a CNI plugin returns such a device
			e.log.Info("Device is back from its pod", "device", m.row.DeviceName, "claim", m.row.Claim(), "pod", s.Pod(),
				"sandbox", s.ID)
		}
	}
	e.commit(moves)
	if slices.ContainsFunc(rows, releasing) {
		e.sandboxEnded.Notify()
	}
	return errors.Join(errs...)
}

// isIn reports whether the row's device is in the sandbox. It asks the kernel if the row may not know, as after a
// restart of the agent.
func (e *Executor) isIn(ctx context.Context, row *tables.DRAAllocation, s types.Sandbox) bool {
	if row.Attachment != nil || row.State.Returned() || hasNoLinkYet(row) || s.NetNS == "" ||
		row.PreparedDevice.Link().IsZero() {
		return attachedTo(row, s.ID)
	}
	seen, err := e.deps.Links.Locate(ctx, s.NetNS, row.PreparedDevice)
	return err == nil && seen.Place == links.InPod
}

// hasNoLinkYet reports whether the device's link waits to be created in its pod. A search for that link would enter
// every network namespace of the node.
func hasNoLinkYet(row *tables.DRAAllocation) bool {
	d := device.Deferred(row.PreparedDevice)
	return d != nil && d.CanCreate() && row.Attachment == nil
}

// moveOut returns the device's link to the host and records the result in m. Call [Executor.closeGates] first.
func (e *Executor) moveOut(ctx context.Context, m *move, netns string) error {
	if err := e.returnLink(ctx, netns, m.now); err != nil {
		return err
	}
	m.recordReturn()
	return nil
}

func (m *move) recordReturn() {
	m.now.Probe = tables.ProbeResult{}
	forgetRenewal(m.now)
	m.now.Progress = tables.Progress{}
	m.now.Spoofing = tables.SpoofingState{}
	m.now.Attachment = nil
	if !m.now.Config.AllocateOnly { // The release must restore what a CNI plugin has returned.
		m.now.Advance(tables.ReturnLink)
	}
}

// movesLink is false for a device without a link, and for one whose link a CNI plugin has to return.
func movesLink(row *tables.DRAAllocation) bool {
	return (!row.PreparedDevice.Link().IsZero() || row.Config.RDMA) && !row.Config.AllocateOnly
}

// takeLink returns a row's link to the host network namespace and restores its state. It skips a virtual link that
// was deleted with its namespace.
func (e *Executor) takeLink(ctx context.Context, netns string, row *tables.DRAAllocation) (err error) {
	if !movesLink(row) {
		return nil
	}
	start := e.deps.Clock.Now()
	defer func() { e.metrics.observe("detach", e.deps.Clock.Now().Sub(start), err) }()
	return e.detachLink(ctx, netns, row)
}

func (e *Executor) detachLink(ctx context.Context, netns string, row *tables.DRAAllocation) error {
	if err := e.deps.Links.Detach(ctx, netns, row.PreparedDevice); err != nil && !errors.Is(err, links.ErrLinkGone) {
		return problem.InStage("move", err)
	}
	return nil
}

// returnLink is [Executor.takeLink] for a sandbox that may go on. It also removes what the link leaves behind there.
func (e *Executor) returnLink(ctx context.Context, netns string, row *tables.DRAAllocation) error {
	if err := e.takeLink(ctx, netns, row); err != nil || !movesLink(row) {
		return err
	}
	config := row.Config
	if i, found := podinterface.Find(row.DeviceName, e.rowsOf(row.ClaimUID, nil)); found && i.IsBond() {
		config = i.Config()
	}
	if err := e.deps.Links.RemoveRules(netns, row.PreparedDevice, config); err != nil {
		// Such a rule selects an empty table, so a failure to remove it need not keep the device from its next pod.
		e.log.Warn("Cannot remove a device's routing rules from the pod that it has left",
			"device", row.DeviceName, "pod", row.Pod(), "error", err)
	}
	return nil
}
