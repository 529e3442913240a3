// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Metrics reports the node's device counts, and degraded states that need an administrator's attention.
type Metrics struct {
	LastConfig        prometheus.Gauge
	Quarantined       prometheus.Gauge
	JournalUnwritable prometheus.Gauge
	allocations       *prometheus.GaugeVec
	pools             *prometheus.GaugeVec
	failed            prometheus.Gauge
	awaitingConfig    prometheus.Gauge
	degraded          *prometheus.GaugeVec
}

// NewMetrics returns the metrics without registering them.
func NewMetrics() *Metrics {
	return &Metrics{
		LastConfig: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "last_config",
			Help: "Whether the driver runs from the last node config, since the API server has not answered since the agent started.",
		}),
		Quarantined: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "quarantined_devices",
			Help: "Devices that are not published because their journal entry cannot be restored.",
		}),
		JournalUnwritable: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "journal_unwritable",
			Help: "1 while the journal cannot be written, so that no new pod gets a device.",
		}),
		allocations: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "allocations",
			Help: "Devices that are prepared for claims, by state: Prepared, Attached, Moved, Releasing or Failed.",
		}, []string{"state"}),
		pools: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "pool_devices",
			Help: "Devices of each pool, by state: offered (published), free or allocated.",
		}, []string{"pool", "state"}),
		failed: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "failed_devices",
			Help: "Prepared devices that have failed, unless their pod is the cause.",
		}),
		awaitingConfig: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "awaiting_config",
			Help: "1 while the agent is ready, but has had no node config.",
		}),
		degraded: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "degraded",
			Help: "1 while the node config has the condition Degraded, with its reason.",
		}, []string{"reason"}),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.LastConfig, m.Quarantined, m.JournalUnwritable, m.allocations, m.pools, m.failed,
		m.awaitingConfig, m.degraded,
	}
}

// ExportState exports whether the node only waits for a config, and its condition Degraded.
func ExportState(m *Metrics, awaitsConfig bool, conditions []metav1.Condition) {
	if awaitsConfig {
		m.awaitingConfig.Set(1)
	} else {
		m.awaitingConfig.Set(0)
	}
	m.degraded.Reset()
	c := meta.FindStatusCondition(conditions, v2alpha1.ConditionDegraded)
	if c != nil && c.Status == metav1.ConditionTrue {
		m.degraded.WithLabelValues(c.Reason).Set(1)
	}
}

// CountDevices counts devices by their states and pools.
func (m *Metrics) CountDevices(rows []*tables.DRAAllocation, pools []v2alpha1.DevicePoolStatus) {
	states := map[string]int{}
	failed := 0.0
	for _, row := range rows {
		states[row.Summary()]++
		if failedByNode(row) {
			failed++
		}
	}
	m.failed.Set(failed)
	for _, state := range tables.Summaries {
		m.allocations.WithLabelValues(state).Set(float64(states[state]))
	}
	m.pools.Reset()
	for _, p := range pools {
		m.pools.WithLabelValues(p.Name, "offered").Set(float64(p.Devices))
		m.pools.WithLabelValues(p.Name, "free").Set(float64(p.Free))
		m.pools.WithLabelValues(p.Name, "allocated").Set(float64(p.Allocated))
	}
}

func failedByNode(row *tables.DRAAllocation) bool { return row.Error != "" && !row.PodFault }
