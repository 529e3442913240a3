// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/singleflight"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// gatherTimeout leaves the host time to answer before Prometheus' default timeout of ten seconds.
const gatherTimeout = 7 * time.Second

// bridge shows the driver's metrics in the host's registry. There, one invalid series would fail the whole scrape, and
// Cilium calls collectors with a lock held and without recovering from a panic.
type bridge struct {
	from   prometheus.Gatherer
	failed func(error)
	// gathering keeps a collector that hangs from taking one more goroutine in each scrape.
	gathering singleflight.Group
}

// Describe implements [prometheus.Collector]. Without descriptions, the registration cannot conflict.
func (*bridge) Describe(chan<- *prometheus.Desc) {}

// Collect implements [prometheus.Collector].
func (b *bridge) Collect(out chan<- prometheus.Metric) {
	select {
	case result := <-b.gathering.DoChan("", panics.Guard(func() (any, error) { return b.from.Gather() })):
		if result.Err != nil { // The result still has the valid series.
			b.failed(fmt.Errorf("collect the metrics: %w", result.Err))
		}
		for _, family := range result.Val.([]*dto.MetricFamily) {
			desc := prometheus.NewDesc(family.GetName(), family.GetHelp(), nil, nil)
			for _, m := range family.GetMetric() {
				out <- series{desc, m}
			}
		}
	case <-time.After(gatherTimeout):
		b.failed(errors.New("collect the metrics: a collector does not answer"))
	}
}

// series is a metric that has been gathered.
type series struct {
	desc  *prometheus.Desc
	value *dto.Metric
}

func (s series) Desc() *prometheus.Desc { return s.desc }

func (s series) Write(out *dto.Metric) error {
	v := s.value
	out.Label = v.Label
	out.Counter = v.Counter
	out.Gauge = v.Gauge
	out.Histogram = v.Histogram
	out.Summary = v.Summary
	out.Untyped = v.Untyped
	out.TimestampMs = v.TimestampMs
	return nil
}
