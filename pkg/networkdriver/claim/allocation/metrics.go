// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Metrics counts the calls for claims. A nil *Metrics counts nothing.
type Metrics struct {
	calls    *prometheus.CounterVec
	duration *prometheus.HistogramVec
}

// NewMetrics creates the metrics without registering them.
func NewMetrics() *Metrics {
	return &Metrics{
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "claim_operations_total",
			Help: "Claims prepared and unprepared, by result: success, invalid (the claim or its pod must be " +
				"changed), waiting (for an address) or error.",
		}, []string{"operation", "result"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: "claim_operation_duration_seconds",
			Help:    "Time to prepare or unprepare a claim, by the stage that failed (none on success).",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 8),
		}, []string{"operation", "stage"}),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.calls, m.duration}
}

// done counts one call that began at start.
func (m *Metrics) done(operation string, start time.Time, err error) {
	result := "success"
	switch {
	case errors.Is(err, ipam.ErrUnavailable):
		result = "waiting"
	case err != nil && isRefusal(err):
		result = "invalid"
	case err != nil:
		result = "error"
	}
	m.calls.WithLabelValues(operation, result).Inc()
	m.duration.WithLabelValues(operation, problem.StageOf(err)).Observe(time.Since(start).Seconds())
}

// isRefusal reports whether a pod has asked for what it cannot have. That is no failure of the node.
func isRefusal(err error) bool {
	return admission.IsPermanent(err) || problem.IsRefusal(err) || devicefit.IsMisconfiguration(err)
}
