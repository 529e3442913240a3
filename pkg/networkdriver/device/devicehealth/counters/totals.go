// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package counters

import (
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// totalsTTL is longer than cacheTTL, because every agent exports the totals, and a refresh queries each pod.
const totalsTTL = 50 * time.Second

// Totals is a [prometheus.Collector] of the traffic of all interfaces in pods, without names. It adds what each has
// counted between two scrapes, so the totals never fall when a pod leaves.
type Totals struct {
	Params
	bytes, packets *prometheus.CounterVec
	// reading runs one refresh at a time, which guards the fields below.
	reading singleflight.Group
	read    time.Time
	last    map[use]rtlink.Counters
}

// NewTotals returns a collector. It uses neither RDMA nor Silent of the parameters.
func NewTotals(p Params) *Totals {
	counter := func(name, help string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "cilium", Subsystem: "networkdriver", Name: name, Help: help,
		}, []string{"direction"})
		c.WithLabelValues("receive")
		c.WithLabelValues("transmit")
		return c
	}
	return &Totals{
		Params:  p,
		bytes:   counter("traffic_bytes_total", "Bytes on the interfaces of all pods of the node."),
		packets: counter("traffic_packets_total", "Packets on the interfaces of all pods of the node."),
	}
}

// Describe implements [prometheus.Collector].
func (t *Totals) Describe(out chan<- *prometheus.Desc) {
	t.bytes.Describe(out)
	t.packets.Describe(out)
}

// Collect implements [prometheus.Collector].
func (t *Totals) Collect(out chan<- prometheus.Metric) {
	select {
	case <-t.reading.DoChan("", panics.Guard(func() (any, error) { return nil, t.refresh() })):
	case <-time.After(scrapeTimeout):
	}
	t.bytes.Collect(out)
	t.packets.Collect(out)
}

// refresh leaves an interface that it cannot read to a later scrape, which then adds all that it has counted.
func (t *Totals) refresh() error {
	rows := statedb.Collect(t.Allocations.All(t.DB.ReadTxn()))
	if len(rows) == 0 || t.Now().Sub(t.read) < totalsTTL {
		return nil
	}
	kernel, err := t.Open()
	if err != nil {
		return err
	}
	defer kernel.Close()
	current := map[use]rtlink.Counters{}
	for _, row := range rows {
		if !isInPod(row) {
			continue
		}
		before, known := t.last[useOf(row)]
		now, found, _ := link(kernel, row)
		if found {
			current[useOf(row)] = now
		} else if known {
			current[useOf(row)] = before
		}
		if found && known {
			add := func(to *prometheus.CounterVec, direction string, before, now uint64) {
				to.WithLabelValues(direction).Add(float64(now - min(before, now)))
			}
			add(t.bytes, "receive", before.RxBytes, now.RxBytes)
			add(t.bytes, "transmit", before.TxBytes, now.TxBytes)
			add(t.packets, "receive", before.RxPackets, now.RxPackets)
			add(t.packets, "transmit", before.TxPackets, now.TxPackets)
		}
	}
	t.read = t.Now()
	t.last = current
	return nil
}
