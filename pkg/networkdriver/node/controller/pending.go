// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cilium/statedb"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// Kubelet prepares a claim only after it has mounted the pod's volumes, and an agent cannot watch its node's claims. So
// the agent reads the claims of pending pods whenever the names of their devices may change.

// schedulerDelay is how long the scheduler may take to see new ResourceSlices, and to bind the pods that it has placed
// by the former ones.
const schedulerDelay = 5 * time.Second

// configure gives the session a changed merge, which first gets the allocations of the pending pods.
func (c *Controller) configure(ctx context.Context, m *merger) {
	if len(m.merged.Outcomes) > 0 {
		c.noted = map[kubetypes.NamespacedName]bool{}
		// Until the claims are compared, the restorer reads them. It misses the pods that the scheduler places later
		// by the former slices, so the second pass is always due.
		if c.Phases.Has(phase.Compared) {
			c.notePending(ctx)
			c.refresh(m, statedb.NewWatchSet())
		}
		c.passes.request()
	}
	c.configureSession(m.merged, m.isRestored)
}

// passes schedules the passes over the pending pods' claims. One follows schedulerDelay after the last request. Further
// requests do not postpone a pass that is already scheduled.
type passes struct {
	// due fires at the next pass. It is nil if none is scheduled.
	due <-chan time.Time
	// last is the time of the last pass that was requested. It is zero on a node that has never had wishes.
	last time.Time
}

func (p *passes) request() {
	p.last = time.Now().Add(schedulerDelay)
	if p.due == nil {
		p.due = time.After(schedulerDelay)
	}
}

// begin is called when due has fired.
func (p *passes) begin() {
	p.due = nil
	if left := time.Until(p.last); left > 0 {
		p.due = time.After(left)
	}
}

// followPublication requests a pass whenever the API server has acknowledged the slices, however long that has taken.
// Until then, the scheduler uses the former slices, so an earlier pass is not the last.
func (c *Controller) followPublication(watch *statedb.WatchSet, kubelet func() (dra.State, <-chan struct{})) {
	if !c.Phases.Has(phase.Compared) {
		watch.Add(c.Phases.Reached(phase.Compared))
		return
	}
	state, changed := kubelet()
	watch.Add(changed)
	if state.Syncs != c.syncs && !c.passes.last.IsZero() {
		clear(c.noted)
		c.passes.request()
	}
	c.syncs = state.Syncs
}

// notePending notes the unprepared claims of the pending pods. After a failure, it schedules another attempt, which
// reads only the rest.
func (c *Controller) notePending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, allocation.APITimeout)
	defer cancel()
	claims := c.session.Consumers.PendingClaims()
	for row := range c.Allocations.All(c.DB.ReadTxn()) {
		delete(claims, kubetypes.NamespacedName{Namespace: row.ClaimNamespace, Name: row.ClaimName})
	}
	maps.DeleteFunc(claims, func(name kubetypes.NamespacedName, _ bool) bool { return c.noted[name] })
	for _, name := range smallNamespacesFirst(claims) {
		client := c.PriorityClient.ResourceV1().ResourceClaims(name.Namespace)
		claim, err := client.Get(ctx, name.Name, metav1.GetOptions{})
		if err == nil {
			err = c.session.Returning.Note(ctx, claim)
		}
		if err != nil && !apierrors.IsNotFound(err) {
			c.Logger.Warn("Cannot read the claim of a pending pod, trying again; until then, its device may be "+
				"allocated twice", "claim", name, "error", err)
			c.passes.request()
			return
		}
		c.noted[name] = true
	}
	clear(c.noted) // The pass after schedulerDelay reads all claims again.
}

// smallNamespacesFirst orders claims so that a namespace with more of them than one attempt can read delays no other.
func smallNamespacesFirst(claims map[kubetypes.NamespacedName]bool) []kubetypes.NamespacedName {
	counts := map[string]int{}
	for name := range claims {
		counts[name.Namespace]++
	}
	return slices.SortedFunc(maps.Keys(claims), func(a, b kubetypes.NamespacedName) int {
		return counts[a.Namespace] - counts[b.Namespace]
	})
}
