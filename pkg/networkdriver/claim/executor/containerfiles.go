// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// rowsOf returns the rows that the claim will have once the moves are committed.
func (e *Executor) rowsOf(claim kubetypes.UID, moves []*move) []*tables.DRAAllocation {
	rows := statedb.Collect(e.table.List(e.db.ReadTxn(), tables.AllocationsByClaim(claim)))
	for i, row := range rows {
		if m := moveOf(row, moves); m != nil {
			rows[i] = m.now
		}
	}
	return rows
}

// openGates opens the gates of those claims whose devices are all in the sandbox once the moves are committed. The
// caller must hold the claims' locks.
func (e *Executor) openGates(claims []kubetypes.UID, moves []*move, s types.Sandbox) error {
	for _, claim := range claims {
		rows := e.rowsOf(claim, moves)
		in := commonAttachment(rows)
		if in == nil || in.SandboxID != s.ID {
			continue
		}
		gate, err := e.gateOf(claim, rows, in)
		if err != nil {
			return err
		}
		if err := e.deps.Gate.OpenGate(gate); err != nil {
			return fmt.Errorf("let containers use claim %s: %w", gate.ClaimName, err)
		}
	}
	return nil
}

// gateOf describes the gate of a claim. It reads the device files at each call, because the move of an RDMA device can
// change them. It also records in RDMAFiles that the sandbox holds those files.
func (e *Executor) gateOf(claim kubetypes.UID, rows []*tables.DRAAllocation, in *types.Attachment) (cdi.Gate, error) {
	gate := cdi.Gate{Claim: claim, Sandbox: in.SandboxID, NetNS: in.NetNS}
	for _, row := range rows {
		gate.Requests = append(gate.Requests, row.Request)
		gate.ClaimName = row.Claim()
		gate.Pod = row.Pod()
		if err := e.addClock(&gate, row); err != nil {
			return gate, err
		}
		exposure, err := device.ExposureOf(device.From(row.PreparedDevice), row.Config)
		if err == nil {
			err = e.deps.RDMAFiles.Hold(row, in.SandboxID, exposure)
		}
		if err != nil {
			return gate, fmt.Errorf("%s: %w", row.Describe(), err)
		}
		if exposure.Address != "" {
			gate.Exposed = append(gate.Exposed, cdi.Exposed{
				Request: row.Request, PodClaim: cmp.Or(row.PodClaim, row.ClaimName), Exposure: exposure,
			})
		}
	}
	for _, i := range podinterface.Of(rows) {
		devices := hardwareOf(i)
		if !i.IsBond() {
			gate.Hardware = append(gate.Hardware, devices...)
		} else if devices != nil {
			gate.Bonds = append(gate.Bonds, devices)
		}
	}
	return gate, nil
}

// hardwareOf returns the interface's attached devices, or nil if the gate hook cannot check one of them. The hook
// cannot tell the links of a multi-port device apart.
func hardwareOf(i podinterface.Interface) (devices []gatehook.BusDevice) {
	for _, m := range i.Members {
		if m.Attachment == nil {
			continue
		}
		id := m.PreparedDevice.Link()
		hasSeveralPorts := id.PermMAC != "" // Only such a device needs the address to identify a link.
		if id.Device == "" || hasSeveralPorts {
			return nil
		}
		devices = append(devices, gatehook.BusDevice{Bus: id.Bus, Name: id.Device})
	}
	return devices
}

// updateMetadata writes the claims' metadata files as if the moves were committed. Call it before the gates open. The
// caller must hold the claims' locks.
func (e *Executor) updateMetadata(claims []kubetypes.UID, moves []*move) error {
	for _, claim := range claims {
		rows := e.rowsOf(claim, moves)
		if len(rows) == 0 {
			continue // the claim was unprepared in the meantime
		}
		reported := make([]*tables.DRAAllocation, len(rows))
		for i, row := range rows {
			reported[i] = podinterface.AsReported(row, rows)
		}
		if err := e.deps.Metadata.Update(reported); err != nil {
			return err
		}
	}
	return nil
}

// Redescribe rewrites a claim's metadata files after another writer may have replaced them.
func (e *Executor) Redescribe(ctx context.Context, uid kubetypes.UID) error {
	if len(e.attempts.confirming(uid)) > 0 {
		return nil // the attach follows, and updates the files
	}
	claim, err := e.Lock(ctx, uid)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	if !slices.ContainsFunc(claim.Rows(), func(r *tables.DRAAllocation) bool { return r.Attachment != nil }) {
		return nil // the attach updates the files
	}
	return e.updateMetadata([]kubetypes.UID{uid}, nil)
}

// RemoveMetadata removes the metadata files of a claim that no longer exists.
func (e *Executor) RemoveMetadata(claim tables.ClaimRef) { e.deps.Metadata.Remove(claim) }

// RemoveOtherMetadata removes the metadata of stale claims. It keeps the given claims, claims with prepared devices,
// and claims that need to be prepared again. Kubelet may consider all of these prepared, so it would not request their
// files again, and their containers could not start. Do not call it concurrently with Prepare.
func (e *Executor) RemoveOtherMetadata(claims []tables.ClaimRef) {
	e.deps.Metadata.RemoveOthers(slices.Concat(claims, e.ClaimsToReprepare()))
}

// syncGates updates the metadata that the pod's containers read, and then opens or closes the gates of the pod's claims
// according to the rows. The caller must hold the claims' locks.
func (e *Executor) syncGates(pod kubetypes.UID) error {
	var failed error
	for _, claim := range claimsOf(e.RowsOfPod(pod)) {
		failed = errors.Join(failed, e.syncGate(claim))
	}
	return failed
}

// syncGate does the work of [Executor.syncGates] for one claim. A problem with a clock becomes an event, not an error.
func (e *Executor) syncGate(claim kubetypes.UID) error {
	rows := e.rowsOf(claim, nil)
	in := commonAttachment(rows)
	if in == nil {
		e.deps.Gate.CloseGate(claim)
		return nil
	}
	var gate cdi.Gate
	err := e.updateMetadata([]kubetypes.UID{claim}, nil)
	if err == nil {
		gate, err = e.gateOf(claim, rows, in)
	}
	if _, lostClock := errors.AsType[clockError](err); lostClock {
		e.deps.Events.Warn(podOf(rows[0]), types.ReasonFailedAttach, problem.Report(err).Error())
		e.deps.Gate.CloseGate(claim)
		return nil
	}
	if err != nil {
		e.deps.Gate.CloseGate(claim)
		return err
	}
	_ = e.deps.Gate.OpenGate(gate) // the gate retries a failed write
	return nil
}

// closeGates closes the gates of the claims that lose an interface when the moves' devices leave their sandbox. Call it
// before any of them leaves. closeGates reads the rows as if the uncommitted moves were committed, to see which
// members a bond still has. Those moves may include the leaving ones.
func (e *Executor) closeGates(leaving []*move, uncommitted ...*move) {
	var losing []*tables.DRAAllocation
	for _, m := range leaving {
		i, _ := podinterface.Find(m.row.DeviceName, e.rowsOf(m.row.ClaimUID, uncommitted))
		i.Members = slices.DeleteFunc(i.Members, func(r *tables.DRAAllocation) bool { return moveOf(r, leaving) != nil })
		if i.Place() == nil {
			losing = append(losing, m.row)
		}
	}
	for _, claim := range claimsOf(losing) {
		e.deps.Gate.CloseGate(claim)
	}
}

// commonAttachment returns an attachment to the sandbox in which all of the rows' interfaces are in place, or nil.
func commonAttachment(rows []*tables.DRAAllocation) (in *types.Attachment) {
	for _, i := range podinterface.Of(rows) {
		place := i.Place()
		if place == nil || in != nil && place.SandboxID != in.SandboxID {
			return nil
		}
		in = place
	}
	return in
}
