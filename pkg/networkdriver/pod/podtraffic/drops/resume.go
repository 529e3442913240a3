// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"maps"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// baselineDelay lets the executor write the rows that it has found, and lets one pass serve all pods.
const baselineDelay = time.Second

// Resume notes an interface that a restarted agent has found in its pod. It reads only memory, because the runtime is
// waiting. The claim keeps its report, and [Monitor.TakeBaselines] reads the counters.
func (m *Monitor) Resume(i podinterface.Interface) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.resumed == nil {
		m.resumed = map[key]tables.FormerCondition{}
	}
	m.resumed[keyOf(i)] = i.Stored().FormerDrops
	m.hasResumed.Notify()
}

// formerCondition returns what a claim said before the restart, without a cause that the agent does not know.
func formerCondition(former tables.FormerCondition) condition {
	notices, rest := traffic.CutNotices(former.Message)
	c := condition{notices: notices, silent: notices.SilentGateway}
	if reason := traffic.ParseCause(former.Reason); reason != 0 && !reason.IsIntended() {
		c.report = report{reason: reason, message: rest}
	} else if former.Reason == traffic.ReasonGatewaySilent { // The counters have the cause of the rest.
		c.report = report{message: rest}
	}
	return c
}

// TakeBaselines reads the counters of the resumed interfaces, which the previous run has counted. Calls must not overlap
// with each other or with a scan. It returns the claims for which [Monitor.Describe] now has another result.
func (m *Monitor) TakeBaselines(now time.Time) []tables.ClaimRef {
	return m.takeBaselines(m.Rows(), now)
}

func (m *Monitor) takeBaselines(rows []*tables.DRAAllocation, now time.Time) (changed []tables.ClaimRef) {
	m.mu.Lock()
	if m.histories == nil {
		m.histories = map[key]*history{}
		m.budgets = map[kubetypes.UID]budget{}
		m.conditions = map[key]condition{}
	}
	resumed := maps.Clone(m.resumed)
	m.mu.Unlock()
	for _, i := range located(rows) {
		k := keyOf(i)
		former, isResumed := resumed[k]
		if !isResumed {
			continue
		}
		// The row may not know its policy yet, so every pod is read. After a failure, the next scan tries again.
		counts := m.readNamespaces(i.Link().NetNS)
		if _, wasRead := counts[i.Link().NetNS]; !wasRead && hasCounters(i) {
			continue
		}
		h := m.resumedHistory(i, m.countsOf(i, counts), former, now)
		m.histories[k] = h
		b := m.budgets[k.pod]
		if h.report.message != "" { // The previous run has sent the event.
			b.warnedAt = now
		}
		if h.shown != (traffic.Notices{}) {
			b.noticedAt = now
		}
		m.budgets[k.pod] = b
		if h.report.message != formerCondition(former).report.message {
			changed = append(changed, i.Stored().ClaimRef())
		}
		m.mu.Lock()
		m.conditions[k] = h.condition()
		delete(m.resumed, k)
		m.mu.Unlock()
	}
	return changed
}

// resumedHistory takes those of the counted drops as recent that still have an example.
func (m *Monitor) resumedHistory(i podinterface.Interface, counted map[traffic.Cause]uint64,
	former tables.FormerCondition, now time.Time,
) *history {
	h := newHistory()
	h.resume(formerCondition(former).notices, now)
	maps.Copy(h.counted, counted)
	if len(counted) == 0 {
		return h
	}
	examples := m.examples(i)
	for _, e := range examples {
		if packets := counted[e.Cause]; packets > 0 && !e.Cause.IsIntended() {
			h.episodes[e.Cause] = episode{packets, e.Last}
		}
	}
	h.reportedAt = now
	r := formerCondition(former).report
	if r.reason == 0 && r.message != "" {
		r.reason = mostForged(counted)
	}
	switch {
	case former.IsUnknown:
		h.report = reportOf(h.episodes, examples)
	case counted[r.reason] > 0:
		if _, found := h.episodes[r.reason]; !found { // Some kernels keep no examples.
			h.episodes[r.reason] = episode{counted[r.reason], now}
		}
		h.report = report{slices.Sorted(maps.Keys(h.episodes)), r.reason, r.message}
	}
	return h
}

// mostForged returns the cause of forged frames that has the most packets, or zero.
func mostForged(counted map[traffic.Cause]uint64) (most traffic.Cause) {
	for _, cause := range traffic.Causes() {
		if !cause.IsIntended() && counted[cause] > counted[most] {
			most = cause
		}
	}
	return most
}

// awaitingBaseline returns the resumed interfaces that have no baseline yet. It forgets those whose pods are gone.
func (m *Monitor) awaitingBaseline(rows []*tables.DRAAllocation) sets.Set[key] {
	m.mu.Lock()
	defer m.mu.Unlock()
	awaiting := sets.KeySet(m.resumed)
	for k := range m.resumed {
		if !slices.ContainsFunc(rows, func(row *tables.DRAAllocation) bool { return row.PodUID == k.pod }) {
			delete(m.resumed, k)
		}
	}
	return awaiting
}
