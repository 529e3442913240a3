// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package controller

import (
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// rereadDelay is how often the agent looks for a NIC that may appear under a name which no device manager watches.
const rereadDelay = 5 * time.Second

// merger keeps the wishes of the applied node config merged while the node changes.
type merger struct {
	// config is valid and has its defaults.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	node   wishes.NodeFacts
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
	var now wishes.NodeFacts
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
			if read, err := usage.ReadNICs(c.Logger, wishes.Names(m.config), use.Prepared); err != nil {
				c.Logger.Warn("Cannot resolve the names of the NICs that networks ask for", "error", err)
			} else {
				now = read
				m.scanned = scanned
			}
			m.reread = nil
			if slices.ContainsFunc(m.config.Wishes, now.LacksAllOf) {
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
		m.node = now
		m.merged = wishes.Merge(m.config, now)
	}
	if knowsPods {
		c.modes = m.merged.Modes()
	}
	return before == nil || m.isRestored != wasRestored || before != m.merged &&
		(!reflect.DeepEqual(before.Outcomes, m.merged.Outcomes) || !reflect.DeepEqual(before.Spec, m.merged.Spec))
}
