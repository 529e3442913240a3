// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Metrics counts health conditions.
type Metrics struct {
	unhealthy *prometheus.GaugeVec
	faults    *prometheus.CounterVec
}

// NewMetrics creates the metrics but does not register them.
func NewMetrics() *Metrics {
	m := &Metrics{
		unhealthy: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "unhealthy_devices",
			Help: "Unhealthy devices, by cause. A device may have several.",
		}, []string{"cause"}),
		faults: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "device_faults_total",
			Help: "Times that a device became unhealthy, by cause.",
		}, []string{"cause"}),
	}
	for _, cause := range types.Causes() {
		m.unhealthy.WithLabelValues(string(cause))
		m.faults.WithLabelValues(string(cause))
	}
	return m
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.unhealthy, m.faults}
}

// changed updates the metrics for a change of a device's row. A nil row means a healthy device.
func (m *Metrics) changed(before, after *tables.DeviceHealth) {
	was, is := causesOf(before), causesOf(after)
	for cause := range was {
		if !is[cause] {
			m.unhealthy.WithLabelValues(string(cause)).Dec()
		}
	}
	for cause := range is {
		if !was[cause] {
			m.unhealthy.WithLabelValues(string(cause)).Inc()
			m.faults.WithLabelValues(string(cause)).Inc()
		}
	}
}

func causesOf(h *tables.DeviceHealth) map[types.Cause]bool {
	causes := map[types.Cause]bool{}
	if h != nil {
		for _, f := range h.Faults {
			causes[f.Cause] = true
		}
	}
	return causes
}
