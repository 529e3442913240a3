// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// lastReading is what the rules of an interface had dropped when it left its pod.
type lastReading struct {
	podInterface podinterface.Interface
	counts       map[traffic.Cause]uint64
	examples     []traffic.Example
}

// End reads the counters of an interface that is about to leave its pod, for the next scan. A Job's pod can begin and
// end between two scans.
func (m *Monitor) End(i podinterface.Interface) {
	counts := m.countsOf(i, m.read(i))
	maps.DeleteFunc(counts, func(_ traffic.Cause, packets uint64) bool { return packets == 0 })
	if len(counts) == 0 {
		return
	}
	reading := lastReading{i, counts, m.examples(i)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ended = append(m.ended, reading)
}

// reportEnded counts the last drops of the interfaces that have left their pods. Their claims no longer describe them,
// so only an event reports those drops.
func (m *Monitor) reportEnded(withoutBaseline sets.Set[key], now time.Time) {
	m.mu.Lock()
	ended := m.ended
	m.ended = nil
	m.mu.Unlock()
	for _, last := range ended {
		k := keyOf(last.podInterface)
		if withoutBaseline.Has(k) {
			continue
		}
		h := m.histories[k]
		if h == nil {
			h = newHistory()
			m.histories[k] = h
		}
		// The previous scan may have read the counters after End.
		maps.DeleteFunc(last.counts, func(cause traffic.Cause, packets uint64) bool { return packets < h.counted[cause] })
		m.count(h, last.counts, now)
		b := m.budgets[k.pod]
		if len(h.episodes) > 0 && h.report.message == "" && now.Sub(b.warnedAt) >= eventTime {
			b.warnedAt = now
			m.budgets[k.pod] = b
			m.warn(last.podInterface, reportOf(h.episodes, last.examples))
		}
	}
}
