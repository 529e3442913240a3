// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// scrapeTimeout limits how long a scrape waits for a subinterface that is being created.
const scrapeTimeout = 2 * time.Second

// vlanDropper is a device manager that filters other VLANs on its parents.
type vlanDropper interface {
	VLANDrops(context.Context) (frames uint64, _ error)
}

// VLANDrops is the metric of the parents' filters. The zero value reports zero until [VLANDrops.Follow] is called.
type VLANDrops struct {
	droppers atomic.Pointer[[]vlanDropper]
}

func (*VLANDrops) desc() *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName("cilium", "networkdriver", "other_vlan_dropped_packets_total"),
		"Frames of VLANs without an interface that the filters on the node's parents have dropped.", nil, nil)
}

// Describe implements [prometheus.Collector].
func (m *VLANDrops) Describe(out chan<- *prometheus.Desc) { out <- m.desc() }

// Collect implements [prometheus.Collector]. It omits a partial sum, which would look like a restart.
func (m *VLANDrops) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	var sum uint64
	if droppers := m.droppers.Load(); droppers != nil {
		for _, d := range *droppers {
			frames, err := d.VLANDrops(ctx)
			if err != nil {
				return
			}
			sum += frames
		}
	}
	out <- prometheus.MustNewConstMetric(m.desc(), prometheus.CounterValue, float64(sum))
}

// Follow makes the metric read the filters of the managers.
func (m *VLANDrops) Follow(managers []device.Manager) {
	var droppers []vlanDropper
	for _, manager := range managers {
		if d, ok := manager.(vlanDropper); ok {
			droppers = append(droppers, d)
		}
	}
	m.droppers.Store(&droppers)
}
