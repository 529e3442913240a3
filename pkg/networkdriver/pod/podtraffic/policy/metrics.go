// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"sync"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// minReadInterval keeps scrapes, which need no authentication, from causing much work.
const minReadInterval = 5 * time.Second

var dropsDesc = prometheus.NewDesc(prometheus.BuildFQName("cilium", "networkdriver", "policy_dropped_packets_total"),
	"Packets that network policy has dropped in a pod, by the direction of their connection.",
	[]string{"device", "network", "namespace", "pod", "direction"}, nil)

// Drops exports the kernel's counters of dropped packets.
type Drops struct {
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]

	mu     sync.Mutex // guards the fields below
	readAt time.Time
	series []prometheus.Metric
}

// Describe implements [prometheus.Collector].
func (c *Drops) Describe(out chan<- *prometheus.Desc) { out <- dropsDesc }

// Collect implements [prometheus.Collector].
func (c *Drops) Collect(out chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) >= minReadInterval {
		c.series = c.read()
		c.readAt = time.Now()
	}
	for _, series := range c.series {
		out <- series
	}
}

func (c *Drops) read() (series []prometheus.Metric) {
	for _, i := range podinterface.Of(statedb.Collect(c.Allocations.All(c.DB.ReadTxn()))) {
		row := i.Stored()
		if row.Config.Joined == nil || row.Policy.Reason == "" || i.Link() == nil {
			continue
		}
		drops, err := firewall.Kernel{}.Drops(i.Link().NetNS, TableName(i))
		if err != nil {
			continue // the sandbox has just stopped
		}
		for d := range netpolicy.Directions {
			series = append(series, prometheus.MustNewConstMetric(dropsDesc, prometheus.CounterValue, float64(drops[d]),
				row.DeviceName, row.Config.Network, row.ClaimNamespace, row.PodName, d.String()))
		}
	}
	return series
}
