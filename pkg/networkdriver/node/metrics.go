// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"slices"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth/counters"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podhealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
)

// metrics holds the metrics of all components. They are registered before the session exists, so that a node without a
// configuration exports them too.
type metrics struct {
	nri    *nri.Metrics
	moves  *executor.Metrics
	claims *allocation.Metrics
	dra    *dra.Metrics
	ipam   *ipam.Metrics
	health *devicehealth.Metrics
	node   *nodestatus.Metrics
	drops  *prometheus.CounterVec
	pods   podhealth.Collector
	// vlanDrops has the drops of the parents' filters.
	vlanDrops footprint.VLANDrops
	// silent lists the PFs that report no VF counters.
	silent concurrency.Watchable[[]string]
	// traffic is nil unless metrics may name pods.
	traffic *counters.Collector
}

// registerMetrics creates and registers all metrics.
func registerMetrics(p Params) (*metrics, error) {
	nriMetrics, err := nri.NewMetrics(p.Metrics)
	if err != nil {
		return nil, err
	}
	moves, err := executor.NewMetrics(p.Metrics)
	if err != nil {
		return nil, err
	}
	m := &metrics{
		nri: nriMetrics, moves: moves, claims: allocation.NewMetrics(), dra: dra.NewMetrics(), ipam: ipam.NewMetrics(),
		health: devicehealth.NewMetrics(), node: nodestatus.NewMetrics(), drops: drops.NewMetric(),
	}
	reading := counters.Params{
		Logger: p.Logger, DB: p.DB, Allocations: p.Allocations, Silent: m.silent.Set, Now: time.Now,
		RDMA: counters.ReadRDMA,
		Open: func() (counters.Kernel, error) { return counters.OpenHost(p.Logger) },
	}
	traffic := []prometheus.Collector{m.drops, &m.pods, &m.vlanDrops, counters.NewTotals(reading)}
	if p.Config.NetworkDriverNamesInMetrics {
		m.traffic = counters.New(reading)
		traffic = append(traffic, m.traffic, &policy.Drops{DB: p.DB, Allocations: p.Allocations})
	}
	for _, c := range slices.Concat(m.claims.Collectors(), m.dra.Collectors(), m.ipam.Collectors(),
		m.health.Collectors(), m.node.Collectors(), traffic) {
		if err := p.Metrics.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// partMetrics are the metrics by their types, as the parts ask for them.
type partMetrics struct {
	cell.Out

	All    *metrics
	NRI    *nri.Metrics
	Moves  *executor.Metrics
	Claims *allocation.Metrics
	DRA    *dra.Metrics
	IPAM   *ipam.Metrics
	Health *devicehealth.Metrics
	Drops  *prometheus.CounterVec
}

func (m *metrics) provide() partMetrics {
	return partMetrics{
		All: m, NRI: m.nri, Moves: m.moves, Claims: m.claims, DRA: m.dra, IPAM: m.ipam, Health: m.health, Drops: m.drops,
	}
}
