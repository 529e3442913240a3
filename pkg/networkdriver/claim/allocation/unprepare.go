// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Unprepare returns the link of each of the claim's devices to the host network namespace and releases the device. It
// needs only the claim's UID, because the claim object may be gone. It succeeds if nothing is prepared. A device that
// cannot be released keeps its row, which records the error, and the call can be repeated.
//
// Kubelet calls Unprepare when no pod that it knows uses the claim. If kubelet has lost its checkpoint, an earlier pod
// may still have the devices. The devices then stay in place until that pod is gone. Once a minute, kubelet also calls
// Unprepare for pods that were deleted from the API server but whose containers it is still starting or stopping.
// Unprepare fails until such a pod's sandbox has stopped, so that no container starts without its device, and kubelet
// then calls again.
func (m *Manager) Unprepare(ctx context.Context, claim kubetypes.UID) (err error) {
	namespace := ""
	if rows := m.Executor.RowsOfClaim(claim); len(rows) > 0 {
		namespace = rows[0].ClaimNamespace
	}
	freeSlot, err := m.UnprepareSlots.Take(ctx, namespace)
	if err != nil {
		return err
	}
	defer freeSlot()
	start := time.Now()
	defer func() { m.Metrics.done("unprepare", start, err) }()

	crashpoint.Here(crashpoint.UnprepareBefore)
	defer crashpoint.Here(crashpoint.Unprepared)
	held, err := m.Executor.Lock(ctx, claim)
	if err != nil {
		return fmt.Errorf("unprepare claim with uid %s: %w", claim, problem.InStage("lock", err))
	}
	defer held.Unlock()
	rows := held.Rows()
	if len(rows) > 0 {
		use, err := held.Use(ctx, m.Sandboxes.Sandboxes(rows[0].ClaimNamespace))
		if err == nil && use == executor.Unused {
			err = held.MayLeave(ctx, m.SandboxesOf)
		}
		switch {
		case err != nil:
			return fmt.Errorf("unprepare claim %s (uid %s): %w", rows[0].Claim(), claim, problem.InStage("claim", err))
		case use == executor.UsedByHolder:
			m.Logger.Warn("Kubelet unprepared a claim that a running pod still uses; the devices stay until that pod terminates",
				"claim", rows[0].Claim(), "pod", rows[0].Pod())
			return nil
		case use == executor.UsedByDeletedPod:
			return fmt.Errorf("unprepare claim %s (uid %s): its devices are in the sandbox of pod %s, which still runs; they are released when it stops",
				rows[0].Claim(), claim, rows[0].Pod())
		}
		m.Executor.MarkNeedsReprepare(rows[0].ClaimRef()) // kubelet assumes "prepared" until it has the answer
		m.Status.Unpreparing(claim)
	}
	if err := held.Release(ctx); err != nil {
		return fmt.Errorf("unprepare claim %s (uid %s): %w", rows[0].Claim(), claim, err)
	}
	m.Admission.Reservations.End(claim)
	return nil
}

// Unprepared reports that kubelet is getting a successful response for all of these claims. If one claim of a call
// fails, kubelet considers all of them still prepared.
func (m *Manager) Unprepared(claims []kubetypes.UID) {
	for _, claim := range claims {
		m.mu.Lock()
		m.unpreparedAt[claim] = m.Now()
		m.mu.Unlock()
		m.enqueue(Key{Claim: claim}, nil)
	}
}
