// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Prepare sets up all devices of this driver that are allocated to the claim. It checks everything before it changes
// anything, and it releases the devices that it has set up if a later step fails. A claim that is already prepared gets
// the same result and is not changed.
//
// Prepare waits for the devices' former holders, for a free IP address, for DHCP leases and for some probes. It holds no
// slot while it waits, so that a waiting claim does not delay other claims.
func (m *Manager) Prepare(ctx context.Context, claim *resourceapi.ResourceClaim) (admission.Result, error) {
	m.Admission.AwaitDevices(ctx, claim)
	result, err := m.prepareWithRetries(ctx, claim)
	if err != nil {
		return admission.Result{}, err
	}
	if err := m.Executor.ConfirmAddresses(ctx, claim.UID, m.SandboxesOf); err != nil {
		return admission.Result{}, problem.InClaim(claiminfo.Ref(claim).String(), err)
	}
	return result, nil
}

// prepareWithRetries tries again while the claim's network is full or its static IP is taken. The metrics count only
// the last attempt.
func (m *Manager) prepareWithRetries(ctx context.Context, claim *resourceapi.ResourceClaim) (admission.Result, error) {
	first := time.Now()
	wait := m.newAddressWait(claim.Namespace)
	defer wait.end()
	for {
		freeSlot, err := m.PrepareSlots.Take(ctx, claim.Namespace)
		if err != nil {
			return admission.Result{}, err
		}
		start := time.Now()
		result, err := m.prepareOnce(ctx, claim, freeSlot)
		if errors.Is(err, ipam.ErrUnavailable) {
			if wait.next(ctx, problem.NetworkOf(err)) {
				continue
			}
			start = first
		}
		m.Metrics.done("prepare", start, err)
		return result, err
	}
}

func (m *Manager) prepareOnce(ctx context.Context, claim *resourceapi.ResourceClaim, freeSlot func(),
) (admission.Result, error) {
	defer freeSlot()
	held, err := m.Executor.Lock(ctx, claim.UID)
	if err != nil {
		return admission.Result{}, problem.InClaim(claiminfo.Ref(claim).String(), problem.InStage("lock", err))
	}
	defer held.Unlock()
	defer crashpoint.Here(crashpoint.Prepared)
	return m.prepareLocked(ctx, claim, held, freeSlot)
}

// mayWait reports whether the device's setup can wait: for the node's network manager, or until policies have forgotten
// the former pod of an address that no rules can block. The number of VFs and NICs limits such claims, so they need no
// slot.
func mayWait(row *tables.DRAAllocation) bool {
	return row.Config.KeepAddresses || row.Config.Userspace && row.Config.Joined != nil
}

// prepareLocked is the part of Prepare that kubelet's call and reassignment share.
func (m *Manager) prepareLocked(ctx context.Context, claim *resourceapi.ResourceClaim, held *executor.Claim,
	freeSlot func(),
) (admission.Result, error) {
	request, err := m.Admission.Admit(ctx, claim, held.Rows())
	if err == nil {
		defer request.Done()
		if request.Plan != nil {
			m.Status.Preparing(claim)
			if slices.ContainsFunc(request.Plan.SetUp, mayWait) {
				freeSlot()
			}
			err = held.Prepare(ctx, *request.Plan)
		}
	}
	if err != nil {
		if detail := problem.Confidential(err); detail != "" {
			m.Logger.Info("Cannot prepare a claim", "claim", claiminfo.Ref(claim), "error", err, "detail", detail)
		}
		if admission.IsPermanent(err) {
			err = problem.Permanent(err)
		}
		if len(held.Rows()) == 0 {
			m.Restorer.reportUnprepared(claim, problem.Report(err).Error())
		}
		return admission.Result{}, problem.InClaim(claiminfo.Ref(claim).String(), err)
	}
	m.clearNeedsReprepare(claim.UID)
	m.Admission.Reservations.End(claim.UID)
	return request.Result, nil
}

// clearNeedsReprepare records that kubelet and the agent agree on whether the claim is prepared.
func (m *Manager) clearNeedsReprepare(claim kubetypes.UID) {
	m.mu.Lock()
	delete(m.unpreparedAt, claim)
	m.mu.Unlock()
	m.Executor.ClearNeedsReprepare(claim)
}

// Redescribe rewrites the claim's metadata files after the kubelet plugin library has written them, because a sandbox
// may have received the devices in between.
func (m *Manager) Redescribe(ctx context.Context, claim kubetypes.UID) error {
	return m.Executor.Redescribe(ctx, claim)
}
