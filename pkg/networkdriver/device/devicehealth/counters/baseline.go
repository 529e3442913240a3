// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package counters

import (
	"context"
	"maps"
	"slices"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// use is a pod's use of a device. An interface and its PF count separately.
type use struct {
	device string
	pod    kubetypes.UID
	inPod  bool
}

func useOf(row *tables.DRAAllocation) use { return use{row.DeviceName, row.PodUID, isInPod(row)} }

// series is a metric, and the counter's name if the metric has several.
type series struct {
	desc *prometheus.Desc
	name string
}

// baseline has the first value of each counter in a use, because a NIC keeps counting from pod to pod. It is not
// stored: after a restart of the agent the counters start at zero again, which Prometheus takes as a reset.
type baseline map[series]uint64

// since returns how much a counter has grown.
func (b baseline) since(s series, value uint64) float64 {
	if first, found := b[s]; !found {
		b[s] = value
	} else if value < first { // The driver has reset its counters.
		b[s] = 0
	}
	return float64(value - b[s])
}

// Run takes the baseline of each device as soon as a pod gets it, until the context ends.
func (c *Collector) Run(ctx context.Context) {
	for {
		if !concurrency.Wait(ctx, c.takeBaselines()) {
			return
		}
	}
}

// takeBaselines reads the devices without a baseline. It returns a channel that is closed when the devices change.
func (c *Collector) takeBaselines() <-chan struct{} {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	all, changed := c.Allocations.AllWatch(c.DB.ReadTxn())
	rows := statedb.Collect(all)
	current := map[use]bool{}
	for _, row := range rows {
		current[useOf(row)] = true
	}
	maps.DeleteFunc(c.baselines, func(u use, _ baseline) bool { return !current[u] })
	rows = slices.DeleteFunc(rows, func(row *tables.DRAAllocation) bool { return c.baselines[useOf(row)] != nil })
	if len(rows) > 0 {
		if kernel, err := c.Open(); err == nil { // The next scrape tries again, and reports a failure.
			defer kernel.Close()
			c.collect(kernel, rows)
		}
	}
	return changed
}
