// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// simNode is the simulated node as the executor sees it. Each of its calls is a step of the simulation.
type simNode struct{ *agentRun }

var errKernel = errors.New("injected kernel failure")

// kernelTime is the duration of a kernel call. It is rarely long enough for a hook to time out.
func (w *simNode) kernelTime() span { return span{100 * time.Microsecond, 10 * time.Millisecond} }

// ask makes a kernel call. A running call cannot be cancelled, and no call starts if the context has ended.
func (w *simNode) ask(ctx context.Context, what string, ready func() bool, work func() error) error {
	s := w.sim
	var err error
	s.do(&call{process: w.process, key: actorOf(ctx) + ": " + what, takes: w.kernelTime(), ready: ready, effect: func() {
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case s.chance(s.faults.kernel):
			err = errKernel
		default:
			err = work()
		}
		if err != nil {
			s.note("  %v", err)
		}
	}})
	// Occasionally the kernel is slow. The delay is drawn when the call is ordered, so that it depends only on the
	// seed.
	long := false
	s.do(&call{process: w.process, key: actorOf(ctx) + ": done: " + what, effect: func() { long = s.chance(s.faults.slow) }})
	if long {
		s.sleep(w.process, actorOf(ctx)+": slow: "+what, span{100 * time.Millisecond, 3 * time.Second}, nil)
	}
	return err
}

func (w *simNode) HostIndex(ctx context.Context, dev types.Device) (index int, err error) {
	err = w.ask(ctx, "which link "+dev.IfName()+" has", nil, func() error {
		index = w.sim.kernel.hostIndex(dev)
		return nil
	})
	return index, err
}

func (w *simNode) Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig,
	undo func(),
) (found *types.Attachment, err error) {
	if config.AllocateOnly {
		return w.awaitTaken(ctx, netns, dev)
	}
	w.awaitSlowMove(ctx, dev, netns)
	err = w.ask(ctx, "attach "+dev.IfName()+" to "+netns, nil, func() (err error) {
		if w.sim.mutant.anyLink {
			link = w.sim.kernel.hostIndex(dev)
		}
		found, err = w.sim.kernel.attach(actorOf(ctx), netns, dev, link, config)
		return err
	})
	if _, taken := errors.AsType[*links.NameTakenError](err); taken || errors.Is(err, errKernel) {
		undo()
	}
	if err == nil && config.Bond != nil {
		return w.joinBond(ctx, netns, dev, config)
	}
	return found, err
}

func (w *simNode) Detach(ctx context.Context, netns string, dev types.Device) error {
	if w.sim.mutant.returnFirst {
		for row := range w.Tables.Allocations.List(w.Tables.DB.ReadTxn(), tables.AllocationsByDevice(dev.IfName())) {
			if row.State.Releasing() {
				w.Allocator.Allocator.Release(ctx, row)
			}
		}
	}
	w.awaitSlowMove(ctx, dev, "")
	err := w.ask(ctx, "detach "+dev.IfName(), func() bool { return w.sim.kernel.vf(dev.IfName()).netns != limbo }, func() error {
		return w.sim.kernel.detach(dev)
	})
	if err != nil && netns == temporary {
		w.endTemporary(dev)
	}
	return err
}

func (w *simNode) Announce(*types.Attachment, types.DeviceConfig) {}

func (w *simNode) Allocate(ctx context.Context, row *tables.DRAAllocation, note func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	return w.sim.mutant.take(ctx, w.Allocator, row, note)
}

func (w *simNode) Release(ctx context.Context, row *tables.DRAAllocation) {
	if w.sim.mutant.keepAll { // The allocator does not run, and this mutant is about the addresses that leak.
		w.Allocator.Allocator.Release(ctx, row)
		return
	}
	w.Allocator.Release(ctx, row)
}

func (w *simNode) ReleaseRetained(claim kubetypes.UID) { w.Allocator.ReleaseRetained(claim) }

func (w *simNode) Locate(ctx context.Context, netns string, dev types.Device) (seen links.Location, err error) {
	err = w.ask(ctx, "where is "+dev.IfName()+", "+netns, nil, func() error {
		seen = w.sim.kernel.where(netns, dev)
		w.sim.note("  %d %s", seen.Place, seen.Why)
		return nil
	})
	return seen, err
}

// HoldNetNS holds nothing, so that a namespace ends before, during or after the detach.
func (w *simNode) HoldNetNS(netns string) (string, func()) { return netns, func() {} }

func (w *simNode) CheckNetNS(netns string) (err error) {
	if netns == "" {
		return errors.New("the pod runs on the host network")
	}
	w.sim.do(&call{process: w.process, key: "check " + netns, effect: func() { err = w.sim.kernel.checkNetNS(netns) }})
	return err
}

func (w *simNode) Validate(dev types.Device, config types.DeviceConfig) error { return nil }

func (w *simNode) Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (found types.Device, err error) {
	err = w.ask(ctx, "remember "+dev.IfName(), nil, func() error {
		d, err := w.sim.kernel.remember(dev, config)
		if err == nil {
			found = d
		}
		return err
	})
	return found, err
}

func (w *simNode) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (prepared types.Device, err error) {
	err = w.ask(ctx, fmt.Sprintf("set up %s in VLAN %d", dev.IfName(), config.VLAN()), nil, func() (err error) {
		prepared, err = w.sim.kernel.setup(actorOf(ctx), dev, config)
		return err
	})
	if err == nil && config.Driver != "" {
		err = w.bindAway(ctx, prepared.(*device), config.Driver)
	}
	if err != nil {
		return nil, err
	}
	return prepared, nil
}

// Rebind does nothing, because the simulated pods create no links on top of their devices.
func (w *simNode) Rebind(_ context.Context, row *tables.DRAAllocation, _ func(*tables.DRAAllocation, string) error) (*tables.DRAAllocation, error) {
	return row, nil
}

func (w *simNode) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	if config.AllocateOnly {
		return w.takeOver(ctx, dev)
	}
	home := dev
	err := error(nil)
	if d, ok := dev.(*device); ok && !d.Share && !w.sim.mutant.keepDriver {
		home, err = w.bindBack(ctx, d)
	}
	if err == nil && home != dev {
		err = w.Detach(ctx, "", home)
	}
	if err != nil {
		return err
	}
	return w.ask(ctx, "free "+dev.IfName(), nil, func() error {
		delete(w.away, dev.IfName())
		return w.sim.kernel.free(home)
	})
}

func (w *simNode) Check(ctx context.Context, rows []*tables.DRAAllocation) []error {
	errs := make([]error, len(rows))
	var names []string
	for _, row := range rows {
		names = append(names, row.DeviceName)
	}
	err := w.ask(ctx, "check "+strings.Join(names, ","), nil, func() error {
		for i, row := range rows {
			errs[i] = w.sim.kernel.check(actorOf(ctx), row)
			if errs[i] != nil {
				w.sim.note("  %s: %v", row.DeviceName, errs[i])
			}
		}
		if w.sim.chance(w.sim.faults.remade) {
			w.sim.remakeVFs(span{time.Microsecond, 10 * time.Millisecond})
		}
		return nil
	})
	for i, row := range rows {
		// Shares and devices that a CNI plugin takes have no drift check.
		if err != nil && !row.PreparedDevice.(*device).Share && !row.Config.AllocateOnly {
			errs[i] = err
		}
		if w.sim.mutant.blind {
			errs[i] = nil
		}
	}
	return errs
}

func (w *simNode) Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding {
	if len(rows) == 0 {
		return nil
	}
	findings := make([]drift.Finding, len(rows))
	for i, err := range w.Check(ctx, rows) {
		findings[i].Drift = err
	}
	w.sim.do(&call{process: w.process, key: actorOf(ctx) + ": find the links", effect: func() {
		for i, row := range rows {
			if a := row.Attachment; a != nil && !a.Moved {
				findings[i].InPod = w.sim.kernel.where(a.NetNS, row.PreparedDevice).Place == links.InPod
			}
		}
	}})
	return findings
}

// The simulated kernel sends no events, and drops nothing from an interface.
func (*simNode) FollowPods() (stop func())             { return func() {} }
func (*simNode) RestoreLoss(types.Prepared) types.Loss { return types.Loss{} }

func (w *simNode) LeaveVLAN(ctx context.Context, netns string, row *tables.DRAAllocation) error {
	return w.ask(ctx, "take "+row.DeviceName+" out of its VLAN", nil, func() error {
		v := w.sim.kernel.vf(row.PreparedDevice.IfName())
		if v.isVF() && v.hasLink() && row.Config.VLAN() != 0 && (v.netns == "" || v.netns == netns) {
			v.idle = true
		}
		return nil
	})
}

// file changes a file on the node. It fails if the disk is full.
func (w *simNode) file(what string, work func() error) (err error) {
	s := w.sim
	s.do(&call{process: w.process, key: what, takes: span{10 * time.Microsecond, time.Millisecond}, effect: func() {
		if s.chance(s.faults.disk) {
			err = fmt.Errorf("injected: %w", syscall.ENOSPC)
		} else {
			err = work()
		}
		if err != nil {
			s.note("  %v", err)
		}
	}})
	return err
}

func (w *simNode) OpenGate(g cdi.Gate) error {
	return w.file("open the gate of "+string(g.Claim)+" for "+g.Sandbox, func() error { return w.Gate.OpenGate(g) })
}

func (w *simNode) CloseGate(claim kubetypes.UID) {
	w.sim.do(&call{process: w.process, key: "close the gate of " + string(claim), effect: func() {
		if !w.sim.mutant.openGates {
			w.Gate.CloseGate(claim)
		}
	}})
}

func (w *simNode) WasOpened(claim kubetypes.UID, sandbox string) bool {
	return w.Gate.WasOpened(claim, sandbox)
}

func (w *simNode) CloseOtherGates(claims []kubetypes.UID) {
	w.sim.do(&call{process: w.process, key: fmt.Sprint("close gates but ", claims), effect: func() { w.Gate.CloseOtherGates(claims) }})
}

func (w *simNode) ReadMarkers(environment, devices []string) []cdi.Marker {
	return w.Gate.ReadMarkers(environment, devices)
}

func (w *simNode) Update(rows []*tables.DRAAllocation) error {
	return w.file("describe claim "+rows[0].ClaimName, func() error {
		if w.sim.mutant.undescribed {
			return nil
		}
		return w.Metadata.Update(rows)
	})
}

func (w *simNode) RemoveMetadata(claim tables.ClaimRef) {
	w.sim.do(&call{process: w.process, key: "undescribe claim " + claim.Name, effect: func() {
		if !w.sim.mutant.keepFiles {
			w.Metadata.Remove(claim)
		}
	}})
}

func (w *simNode) RemoveOtherMetadata(claims []tables.ClaimRef) {
	w.sim.do(&call{process: w.process, key: "undescribe others", effect: func() {
		if !w.sim.mutant.keepFiles {
			w.Metadata.RemoveOthers(claims)
		}
	}})
}

func (w *simNode) RestoreSpecs() {
	w.sim.do(&call{process: w.process, key: "keep descriptions", effect: w.Metadata.RestoreSpecs})
}

func (w *simNode) Save(row *tables.DRAAllocation, committed bool) error {
	return w.file(fmt.Sprintf("note %s for claim %s, settled %v", row.DeviceName, row.ClaimName, committed), func() error {
		w.sim.chose(row)
		if w.sim.mutant.forgetful {
			return nil
		}
		return w.Journal.Save(w.sim.mutant.noted(row), committed && !w.sim.mutant.neverCommits)
	})
}

func (w *simNode) Remove(row *tables.DRAAllocation) error {
	return w.file(fmt.Sprintf("forget %s of claim %s", row.DeviceName, row.ClaimName), func() error { return w.Journal.Remove(row) })
}

func (w *simNode) MarkNeedsReprepare(claim tables.ClaimRef) (err error) {
	// No failure is injected here. The driver cannot recover if this write fails and the agent exits before the retry.
	w.sim.do(&call{process: w.process, key: "outstanding prepare of " + claim.Name, effect: func() {
		if !w.sim.mutant.noReprepareMarker {
			err = w.Journal.MarkNeedsReprepare(claim)
		}
	}})
	return err
}

func (w *simNode) ClearNeedsReprepare(claim kubetypes.UID) error {
	if !slices.ContainsFunc(w.Journal.ClaimsToReprepare(), func(c tables.ClaimRef) bool { return c.UID == claim }) {
		return nil
	}
	return w.file("settle "+string(claim), func() error { return w.Journal.ClearNeedsReprepare(claim) })
}

func (w *simNode) ClaimsToReprepare() []tables.ClaimRef { return w.Journal.ClaimsToReprepare() }

// logHandler adds the driver's log messages to the trace.
type logHandler struct {
	sim     *sim
	process *process
	attrs   string
}

func (h *logHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo && !h.process.dead
}

func (h *logHandler) Handle(_ context.Context, record slog.Record) error {
	var b strings.Builder
	b.WriteString(record.Message + h.attrs)
	record.Attrs(func(a slog.Attr) bool {
		b.WriteString(" " + a.String())
		return true
	})
	h.sim.log("%s", b.String())
	return nil
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	for _, a := range attrs {
		with.attrs += " " + a.String()
	}
	return &with
}

func (h *logHandler) WithGroup(string) slog.Handler { return h }

// log adds a driver message to the trace. Concurrent goroutines call it.
func (s *sim) log(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.said = append(s.said, strings.ReplaceAll(fmt.Sprintf(format, args...), s.dir, ""))
}

// restoredJournal turns the journal writes of a restore into steps.
type restoredJournal struct {
	*journal.Journal
	node *simNode
}

func (j restoredJournal) Save(row *tables.DRAAllocation, committed bool) error {
	return j.node.Save(row, committed)
}
func (j restoredJournal) Remove(row *tables.DRAAllocation) error { return j.node.Remove(row) }

// simMetadata separates the metadata's Remove from the journal's.
type simMetadata struct{ *simNode }

func (m simMetadata) Remove(claim tables.ClaimRef)          { m.RemoveMetadata(claim) }
func (m simMetadata) RemoveOthers(claims []tables.ClaimRef) { m.RemoveOtherMetadata(claims) }
