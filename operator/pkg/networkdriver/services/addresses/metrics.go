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
	moves    *prometheus.CounterVec
	services *prometheus.Desc
	term     atomic.Pointer[term]
}

// term reads the leader's cache until the context ends.
type term struct {
	ctx   context.Context
	cache client.Reader
}

// NewMetrics returns the metrics, which are one collector.
func NewMetrics() *Metrics {
	const prefix = "cilium_networkdriver_operator_"
	return &Metrics{
		moves: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: prefix + "service_address_moves_total", Help: "Moves of the addresses of Services to a pod, by cause.",
		}, []string{"cause"}),
		services: prometheus.NewDesc(prefix+"service_addresses",
			"Services with an address, by the state of its holder (ready, unready, none).", []string{"holder"}, nil),
	}
}

func (m *Metrics) follow(ctx context.Context, cache client.Reader) { m.term.Store(&term{ctx, cache}) }

func (m *Metrics) countMove(cause v2alpha1.MoveCause) { m.moves.WithLabelValues(string(cause)).Inc() }

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(to chan<- *prometheus.Desc) {
	m.moves.Describe(to)
	to <- m.services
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
	for state, count := range counts {
		to <- prometheus.MustNewConstMetric(m.services, prometheus.GaugeValue, count, state)
	}
}
