// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package drops

import (
	"maps"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Resume takes the counters of an interface that a restarted agent has found in its pod as the baseline. The claim keeps
// its report. Of the other drops, the next scan reports only the causes that are recent enough to have an example.
func (m *Monitor) Resume(i podinterface.Interface) {
	h := newHistory()
	maps.Copy(h.counted, m.countsOf(i, m.read(i)))
	if len(h.counted) == 0 {
		return
	}
	for _, e := range m.examples(i) {
		if packets := h.counted[e.Cause]; packets > 0 && !e.Cause.IsIntended() {
			h.episodes[e.Cause] = episode{packets, e.Last}
		}
	}
	former := i.Stored().FormerDrops
	if reason := traffic.ParseCause(former.Reason); h.counted[reason] > 0 {
		if _, found := h.episodes[reason]; !found { // Some kernels keep no examples.
			h.episodes[reason] = episode{h.counted[reason], time.Now()}
		}
		h.report = report{slices.Sorted(maps.Keys(h.episodes)), reason, former.Message}
		h.reportedAt = time.Now()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.resumed == nil {
		m.resumed = map[key]*history{}
	}
	m.resumed[keyOf(i)] = h
}

// adoptResumed gives the scan the histories from [Monitor.Resume]. That call precedes the change of the device's row, so
// a history waits for as long as its device is unlocated.
func (m *Monitor) adoptResumed(rows []*tables.DRAAllocation, located []podinterface.Interface) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.histories == nil {
		m.histories = map[key]*history{}
		m.budgets = map[kubetypes.UID]budget{}
		m.reports = map[key]report{}
	}
	for k, h := range m.resumed {
		isUnlocated := func(row *tables.DRAAllocation) bool { return row.PodUID == k.pod && row.State.Unlocated() }
		isLocated := func(i podinterface.Interface) bool { return keyOf(i) == k }
		if slices.ContainsFunc(rows, isUnlocated) && !slices.ContainsFunc(located, isLocated) {
			continue
		}
		delete(m.resumed, k)
		m.histories[k] = h
		m.reports[k] = h.report
		if h.report.message != "" { // The previous run has sent the event.
			m.budgets[k.pod] = budget{warnedAt: h.reportedAt}
		}
	}
}
