// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	apiclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
)

// Kubelet prepares a claim only after it has mounted the pod's volumes, and an agent cannot watch its node's claims. So
// the agent reads the claims of pending pods whenever the names of their devices may change.

// schedulerDelay is how long the scheduler may take to see new ResourceSlices, and to bind the pods that it has placed
// by the former ones.
const schedulerDelay = 5 * time.Second

// configure gives the session a changed merge, which first gets the allocations of the pending pods.
func (a *agent) configure(ctx context.Context, m *merger) {
	// Until the claims are compared, the restorer reads them.
	if len(m.merged.Outcomes) > 0 && isClosed(a.session.compared) {
		a.notePending(ctx)
		a.pendingDue = time.After(schedulerDelay)
		a.refresh(m, statedb.NewWatchSet())
	}
	a.session.configure(m.merged, m.isRestored)
}

// notePending notes the unprepared claims of the pending pods. After a failure, it schedules another attempt.
func (a *agent) notePending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	claims := a.session.guard.PendingClaims()
	for row := range a.Allocations.All(a.DB.ReadTxn()) {
		delete(claims, kubetypes.NamespacedName{Namespace: row.ClaimNamespace, Name: row.ClaimName})
	}
	for name := range claims {
		client := a.PriorityClient.ResourceV1().ResourceClaims(name.Namespace)
		claim, err := client.Get(ctx, name.Name, metav1.GetOptions{})
		if err == nil {
			err = a.session.noteReturning(ctx, claim)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			a.Logger.Warn("Cannot read the claim of a pending pod, trying again; until then, its device may be "+
				"allocated twice", "claim", name, "error", err)
			a.pendingDue = time.After(schedulerDelay)
			return
		}
	}
}

// noteReturning notes a claim that the agent reads by itself, with the wishes of its networks. It fails if the API
// server gives no answer about a network, whose pods would otherwise lose the node's choice of a NIC.
func (s *session) noteReturning(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	w := admission.WaitingOf(claim, s.spec.DriverName, s.node)
	for _, a := range w.Allocations {
		_, isKnown := s.Reservations.WishOf(a.Network)
		if isKnown || a.Network == "" || len(s.pools.merged.Load().Outcomes) == 0 {
			continue
		}
		if found, err := s.agent.networks.ListNetwork(ctx, a.Network); apiclient.IsUnanswered(err) {
			return err
		} else if len(found) == 1 {
			s.Reservations.NoteWish(a.Network, found[0].Spec.Wish())
		}
	}
	w.IsReturning = true
	s.Reservations.Await(claim.UID, w)
	return nil
}
