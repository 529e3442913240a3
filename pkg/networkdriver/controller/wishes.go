// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package controller

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestate"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pools"
)

// rereadDelay is how often the agent looks for a NIC that may appear under a name which no device manager watches.
const rereadDelay = 5 * time.Second

// merger keeps the wishes of the applied node config merged while the node changes.
type merger struct {
	// config is valid and has its defaults.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	node   wishes.Node
	// scanned is the revision of the device managers' reports at which the names were resolved.
	scanned statedb.Revision
	// reread is closed when the names must be resolved again. It may be nil.
	reread chan struct{}
	// isRestored is true if the merge has the allocations of the node's pods.
	isRestored bool
	merged     *wishes.Merged
}

// newMerger returns an error if the config is invalid.
func (c *Controller) newMerger(config *v2alpha1.CiliumNetworkDriverNodeConfig) (*merger, error) {
	m := &merger{config: &v2alpha1.CiliumNetworkDriverNodeConfig{Spec: *config.Spec.DeepCopy(), Wishes: config.Wishes}}
	m.config.Name = config.Name
	m.config.Spec.Default()
	if err := m.config.Spec.Validate(); err != nil {
		return nil, err
	}
	if c.modes == nil {
		c.modes = wishes.ReportedModes(config)
	}
	c.refresh(m, statedb.NewWatchSet())
	return m, nil
}

// refresh merges the wishes again if what they depend on has changed, and reports whether it has. It adds the channels
// that signal a change of the allocations to the watch set.
func (c *Controller) refresh(m *merger, watch *statedb.WatchSet) bool {
	var now wishes.Node
	wasRestored := m.isRestored
	m.isRestored = c.Phases.Has(phase.Restored)
	if !m.isRestored {
		watch.Add(c.Phases.Reached(phase.Restored))
	}
	// The journal alone does not show which wish a pod has.
	knowsPods := m.isRestored && c.last == nil && c.Phases.Has(phase.Compared)
	if len(m.config.Wishes) > 0 && c.session != nil {
		waiting, changed := c.session.Reservations.Waiting()
		watch.Add(changed)
		txn := c.DB.ReadTxn()
		use := pools.Use{Waiting: waiting, Prepared: statedb.Collect(c.Allocations.All(txn))}
		now = m.node
		if scanned := c.Reports.Revision(txn); now.NICs == nil || scanned != m.scanned || m.isRestored != wasRestored ||
			concurrency.IsClosed(m.reread) {
			if read, err := nodestate.ReadNICs(c.Logger, wishes.Names(m.config), use.Prepared); err != nil {
				c.Logger.Warn("Cannot resolve the names of the NICs that networks ask for", "error", err)
			} else {
				now, m.scanned = read, scanned
			}
			if m.reread = nil; slices.ContainsFunc(m.config.Wishes, now.LacksAllOf) {
				reread := make(chan struct{})
				m.reread = reread
				time.AfterFunc(rereadDelay, panics.Guard(func() { close(reread) }))
			}
		}
		if m.reread != nil {
			watch.Add(m.reread)
		}
		now = now.With(c.session.Reservations.Holds(use))
		now.Modes = c.modes
	}
	before := m.merged
	if before == nil || m.isRestored != wasRestored || !reflect.DeepEqual(now, m.node) {
		m.node, m.merged = now, wishes.Merge(m.config, now)
	}
	if knowsPods {
		c.modes = m.merged.Modes()
	}
	return before == nil || m.isRestored != wasRestored || before != m.merged &&
		(!reflect.DeepEqual(before.Outcomes, m.merged.Outcomes) || !reflect.DeepEqual(before.Spec, m.merged.Spec))
}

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
		c.pendingDue = time.After(schedulerDelay)
	}
	c.configureSession(m.merged, m.isRestored)
}

// progress is how far the agent is from giving the scheduler the slices of its present merge.
type progress int

const (
	starting progress = iota
	failingToPublish
	published
)

// followPublication lets schedulerDelay begin anew when the start has ended, and when a failed write of the slices has
// succeeded. Until then, the scheduler uses the former slices, so an earlier pass is not the last.
func (c *Controller) followPublication(watch *statedb.WatchSet, kubelet func() (dra.State, <-chan struct{})) {
	state, changed := kubelet()
	watch.Add(changed)
	before := c.progress
	switch {
	case !c.Phases.Has(phase.Compared):
		watch.Add(c.Phases.Reached(phase.Compared))
	case state.Publication == nil:
	case state.PublicationProblem != nil:
		c.progress = failingToPublish
	default:
		c.progress = published
	}
	if c.progress > before && c.pendingDue != nil {
		clear(c.noted)
		c.pendingDue = time.After(schedulerDelay)
	}
}

// notePending notes the unprepared claims of the pending pods. After a failure, it schedules another attempt, which
// reads only the rest.
func (c *Controller) notePending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, allocation.APITimeout)
	defer cancel()
	claims := c.session.Guard.PendingClaims()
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
			c.pendingDue = time.After(schedulerDelay)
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
