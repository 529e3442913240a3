// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics counts address allocations.
type Metrics struct {
	allocations *prometheus.CounterVec
	duration    prometheus.Histogram
}

// NewMetrics creates the metrics without registering them.
func NewMetrics() *Metrics {
	return &Metrics{
		allocations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "network_allocations_total",
			Help: "Attempts to allocate a device's IP addresses, by result: success, full (no address is left) or error.",
		}, []string{"result"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "network_allocation_duration_seconds",
			Help:    "Duration of an attempt to allocate a device's IP addresses.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}),
	}
}

// Collectors returns the metrics to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.allocations, m.duration}
}

// observe counts one allocation attempt that began at start.
func (m *Metrics) observe(start time.Time, err error) {
	result := "success"
	switch {
	case errors.Is(err, errFull):
		result = "full"
	case err != nil:
		result = "error"
	}
	m.allocations.WithLabelValues(result).Inc()
	m.duration.Observe(time.Since(start).Seconds())
}
