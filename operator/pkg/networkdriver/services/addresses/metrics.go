// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package addresses

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

// Metrics outlive the terms. Only the leader has the gauge, so that a former one does not export what it saw last.
type Metrics struct {
	moves *prometheus.CounterVec
	term  atomic.Pointer[term]
}

// term reads the leader's cache until the context ends.
type term struct {
	ctx   context.Context
	cache client.Reader
}

// NewMetrics returns the metrics, which are one collector.
func NewMetrics() *Metrics {
	return &Metrics{moves: prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "cilium", Subsystem: "networkdriver_operator", Name: "service_address_moves_total",
		Help: "Moves of the addresses of Services to a pod, by cause.",
	}, []string{"cause"})}
}

// newServicesGauge returns the gauge for one scrape.
func newServicesGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Namespace: "cilium", Subsystem: "networkdriver_operator", Name: "service_addresses",
		Help: "Services with an address, by the state of its holder (ready, unready, none).",
	}, []string{"holder"})
}

func (m *Metrics) follow(ctx context.Context, cache client.Reader) { m.term.Store(&term{ctx, cache}) }

func (m *Metrics) countMove(cause v2alpha1.MoveCause) { m.moves.WithLabelValues(string(cause)).Inc() }

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	m.moves.Describe(to)
	newServicesGauge().Describe(to)
}

// Collect implements [prometheus.Collector].
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	m.moves.Collect(to)
	t := m.term.Load()
	list := &v2alpha1.CiliumNetworkDriverAddressList{}
	if t == nil || t.ctx.Err() != nil || t.cache.List(t.ctx, list, client.UnsafeDisableDeepCopy) != nil {
		return
	}
	counts := map[string]float64{"ready": 0, "unready": 0, "none": 0}
	for i := range list.Items {
		switch s := list.Items[i].Status; {
		case len(s.Addresses) == 0:
		case serviceaddress.HasReadyHolder(s):
			counts["ready"]++
		case s.Holder.Exists():
			counts["unready"]++
		default:
			counts["none"]++
		}
	}
	services := newServicesGauge()
	for state, count := range counts {
		services.WithLabelValues(state).Set(count)
	}
	services.Collect(to)
}
