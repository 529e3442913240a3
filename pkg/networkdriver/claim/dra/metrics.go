// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import "github.com/prometheus/client_golang/prometheus"

// Metrics counts registrations and publications.
type Metrics struct {
	registrations *prometheus.CounterVec
	registered    prometheus.Gauge
	publications  *prometheus.CounterVec
	devices       *prometheus.GaugeVec
	conflicts     prometheus.Gauge
	omissions     prometheus.Gauge
	// upToDate and failing together distinguish a stale publication from one that needed no change.
	upToDate prometheus.Gauge
	failing  prometheus.Gauge
}

// NewMetrics creates the metrics without registering them.
func NewMetrics() *Metrics {
	gauge := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Namespace: "cilium", Subsystem: "networkdriver", Name: name, Help: help}
	}
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "cilium", Subsystem: "networkdriver", Name: name, Help: help}
	}
	return &Metrics{
		registrations: prometheus.NewCounterVec(counter("registration_attempts_total",
			"Attempts to register with kubelet, by result: success or error."), []string{"result"}),
		registered: prometheus.NewGauge(gauge("registered", "1 while the driver is registered with kubelet.")),
		publications: prometheus.NewCounterVec(counter("publications_total",
			"Attempts to sync a pool's ResourceSlices, by result: success or the reason for the failure."),
			[]string{"result"}),
		devices: prometheus.NewGaugeVec(gauge("published_devices", "Devices advertised in each pool."), []string{"pool"}),
		conflicts: prometheus.NewGauge(gauge("pool_conflicts",
			"Devices that match more than one pool.")),
		omissions: prometheus.NewGauge(gauge("publication_omissions",
			"Pools and device attributes that are left out because ResourceSlices cannot express them.")),
		upToDate: prometheus.NewGauge(gauge("last_publication_timestamp_seconds",
			"Unix time of the last successful sync of a pool's ResourceSlices; 0 before the first sync.")),
		failing: prometheus.NewGauge(gauge("publication_failing",
			"1 while ResourceSlices are out of date because they cannot be published.")),
	}
}

// Collectors returns the metrics to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.registrations, m.registered, m.publications, m.devices, m.conflicts, m.omissions, m.upToDate, m.failing,
	}
}

func (m *Metrics) attempted(err error) {
	result := "success"
	if err != nil {
		result = "error"
	}
	m.registrations.WithLabelValues(result).Inc()
}

func (m *Metrics) setRegistered(registered bool) {
	m.registered.Set(0)
	if registered {
		m.registered.Set(1)
	}
}

func (m *Metrics) setFailing(failing bool) {
	m.failing.Set(0)
	if failing {
		m.failing.Set(1)
	}
}

// synced counts one attempt to sync a pool's ResourceSlices. p is nil for a success.
func (m *Metrics) synced(p *PublicationProblem) {
	result := "success"
	if p != nil {
		result = p.Reason
	}
	m.publications.WithLabelValues(result).Inc()
	if p == nil {
		m.upToDate.SetToCurrentTime()
	}
}

func (m *Metrics) published(old, p *Publication) {
	if old != nil {
		for pool := range old.Pools {
			if _, ok := p.Pools[pool]; !ok {
				m.devices.DeleteLabelValues(pool)
			}
		}
	}
	for pool, devices := range p.Pools {
		m.devices.WithLabelValues(pool).Set(float64(devices))
	}
	m.conflicts.Set(float64(len(p.Conflicts)))
	m.omissions.Set(float64(len(p.Omissions)))
}
