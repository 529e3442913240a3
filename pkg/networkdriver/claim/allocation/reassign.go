// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// reassignTimeout bounds reading a claim, and preparing it for its next pod.
const reassignTimeout = 30 * time.Second

// reassign gives a claim's devices to the pod that waits for them. Neither kubelet nor the runtime triggers this
// attach: kubelet prepares a claim only once, and the runtime rejects a gated container without calling the driver.
// reassign therefore retries the attach to the pod's own sandbox, and moves the devices to the claim's next pod once
// the claim is no longer reserved for the former one.
//
// A pod has a sandbox only if kubelet believes that all of its claims are prepared.
func (m *Manager) reassign(ctx context.Context, ref tables.ClaimRef, state claimState) error {
	rows := state.rows
	reprepare := state.mustReprepare()
	if len(rows) > 0 && m.Executor.Attaching(rows[0].PodUID) {
		return nil
	}
	sandboxes := m.Admission.LiveSandboxes(ref.Namespace)
	if len(rows) > 0 && !reprepare {
		if own := admission.NewestSandbox(sandboxes, rows[0].PodUID); own != nil && !rows[0].State.Releasing() {
			return m.attach(ctx, *own)
		}
	}
	mayWait := func(s types.Sandbox) bool { return m.MayUse(s, ref.Name) }
	// A released claim is read even if no pod waits, to detect its deletion. The first attempt leaves that out, because
	// it often falls into an ordinary Unprepare.
	mayBeDeleted := state.phase() == PhaseReleased && state.schedule[StepReassign].delay > 0
	if !mayBeDeleted && !slices.ContainsFunc(sandboxes, mayWait) {
		return nil
	}
	readCtx, cancel := context.WithTimeout(ctx, reassignTimeout)
	defer cancel()
	claim, err := m.Claims.GetClaim(readCtx, ref.Namespace, ref.Name)
	switch {
	case apierrors.IsNotFound(err) || err == nil && claim.UID != ref.UID:
		if len(m.Executor.RowsOfClaim(ref.UID)) > 0 {
			return nil // keep the marker after the rows are gone, so that this step removes the metadata later
		}
		m.Executor.ClearNeedsReprepare(ref.UID)
		m.Executor.RemoveMetadata(ref)
		return nil
	case err != nil:
		return err
	}
	waits := func(c resourceapi.ResourceClaimConsumerReference) bool {
		return admission.NewestSandbox(sandboxes, c.UID) != nil
	}
	if !slices.ContainsFunc(claim.Status.ReservedFor, waits) {
		return nil // the other pods do not use the claim
	}
	pod, err := m.Admission.ChoosePod(claim, rows)
	if err != nil {
		return err
	}
	if len(rows) > 0 && pod.UID == rows[0].PodUID && !reprepare {
		m.warnWaitingPods(claim, rows[0], sandboxes)
		return nil
	}
	err = m.moveToNextPod(ctx, claim)
	if s := admission.NewestSandbox(sandboxes, pod.UID); err != nil && s != nil {
		m.Events.Warn(*s, types.ReasonFailedPrepare, problem.Report(err).Error())
	}
	return err
}

// warnWaitingPods records an event for each waiting pod. The event names the pod that has the devices.
func (m *Manager) warnWaitingPods(claim *resourceapi.ResourceClaim, holder *tables.DRAAllocation,
	sandboxes []types.Sandbox) {
	for _, c := range claim.Status.ReservedFor {
		if s := admission.NewestSandbox(sandboxes, c.UID); s != nil && c.UID != holder.PodUID {
			m.Events.Warn(*s, types.ReasonClaimInUse, problem.Report(tables.InUse(holder)).Error())
		}
	}
}

// moveToNextPod releases the former pod's devices, sets up the devices that are now allocated to the claim, and
// attaches them to the next pod.
func (m *Manager) moveToNextPod(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	pod, err := m.prepareNext(ctx, claim)
	if err != nil {
		return err
	}
	s := admission.NewestSandbox(m.Admission.LiveSandboxes(claim.Namespace), pod)
	if s == nil {
		return nil // the claim was unprepared meanwhile, or the attach waits for the pod's next sandbox
	}
	m.Logger.Info("Claim is passed on to the next pod that it is reserved for",
		"claim", claiminfo.Ref(claim), "pod", s.Pod())
	return m.attach(ctx, *s)
}

// prepareNext prepares the claim for its next pod and returns that pod, or "" if the claim was unprepared meanwhile.
func (m *Manager) prepareNext(ctx context.Context, claim *resourceapi.ResourceClaim) (kubetypes.UID, error) {
	ctx, cancel := context.WithTimeout(ctx, reassignTimeout)
	defer cancel()
	held, err := m.Executor.Lock(ctx, claim.UID)
	if err != nil {
		return "", err
	}
	defer held.Unlock()
	if state, _ := m.stateOf(Key{Claim: claim.UID}); len(state.rows) == 0 && !state.mustReprepare() {
		return "", nil
	}
	if _, err := m.prepareLocked(ctx, claim, held, func() {}); err != nil {
		return "", err
	}
	return held.Rows()[0].PodUID, nil
}

// attach attaches the pod's devices to a sandbox that may have stopped meanwhile. It reports a failure in an event.
func (m *Manager) attach(ctx context.Context, s types.Sandbox) error {
	exists := func() bool {
		same := func(other types.Sandbox) bool { return other.ID == s.ID }
		return slices.ContainsFunc(m.Sandboxes.Sandboxes(s.PodNamespace), same)
	}
	return m.awaitMove(ctx, "attach for pod "+s.Pod(), func(ctx context.Context) error {
		err := m.Executor.AttachFor(ctx, s, executor.Caller{Exists: exists})
		if err == nil || !exists() {
			return nil
		}
		m.Events.Warn(s, types.ReasonFailedAttach, problem.Report(err).Error())
		return err
	}, func(err error) {
		m.Logger.Warn("Cannot attach the devices of a pod that waits for them; will retry", "pod", s.Pod(), "error", err)
	})
}
