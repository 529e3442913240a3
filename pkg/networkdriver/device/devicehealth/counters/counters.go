// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package counters exports the traffic counters of prepared devices to Prometheus. It queries the kernel only during a
// scrape, and once when a pod gets a device.
//
// It reads the counters of an interface in a pod without entering the pod's network namespace. For a VF with a
// userspace driver, which has no interface, it asks the PF.
package counters

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// cacheTTL is how long counters are reused for later scrapes.
	cacheTTL = 5 * time.Second
	// scrapeTimeout is how long a scrape waits for a NIC with slow firmware. After that, the scrape gets the previous
	// counters.
	scrapeTimeout = 2 * time.Second
)

// Kernel reads counters.
type Kernel interface {
	// Link returns the counters of an interface in a network namespace, and the bus address of the interface's device
	// if it has one. found is false if the interface does not exist.
	Link(netns string, index int) (counters rtlink.Counters, parent string, found bool, err error)
	// VFs returns the counters that the named PF reports for its VFs, by VF index.
	VFs(pf string) (map[int]rtlink.Counters, error)
	Close()
}

// Params holds the dependencies of a [Collector].
type Params struct {
	Logger *slog.Logger
	DB     *statedb.DB
	// Allocations are the devices in use.
	Allocations statedb.Table[*tables.DRAAllocation]
	// Open connects to the kernel for one round of reading.
	Open func() (Kernel, error)
	// RDMA returns the port counters of an RDMA device as a network namespace sees it, by name. It may be nil.
	RDMA func(netns, device string) (map[string]uint64, error)
	// Silent receives the sorted names of the PFs that report no counters for VFs with userspace drivers, whenever that
	// list changes.
	Silent func(pfs []string)
	// Now returns the current time.
	Now func() time.Time
}

// Collector is a [prometheus.Collector].
type Collector struct {
	Params
	last atomic.Pointer[[]prometheus.Metric]
	// turn is a lock that the reading goroutine holds. It guards the fields below.
	turn chan struct{}
	read time.Time
	// reportsTraffic marks the PFs that have reported a nonzero counter. For those PFs, zero means no traffic rather
	// than no support.
	reportsTraffic map[string]bool
	silent         []string
	baselines      map[use]baseline
	failed         logging.Problems[string]
}

// New returns a collector.
func New(p Params) *Collector {
	return &Collector{
		Params: p, turn: make(chan struct{}, 1), reportsTraffic: map[string]bool{}, baselines: map[use]baseline{},
	}
}

// Describe implements [prometheus.Collector].
func (c *Collector) Describe(out chan<- *prometheus.Desc) {
	for _, f := range linkFamilies {
		out <- f.desc
	}
	out <- rdmaCounter
}

// Collect implements [prometheus.Collector].
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	late := time.After(scrapeTimeout)
	select {
	case c.turn <- struct{}{}:
		done := make(chan struct{})
		go panics.Guard(func() {
			defer close(done)
			defer func() { <-c.turn }()
			c.refresh()
		})()
		select {
		case <-done:
		case <-late:
		}
	case <-late:
	}
	if metrics := c.last.Load(); metrics != nil {
		for _, m := range *metrics {
			out <- m
		}
	}
}

// refresh rereads the counters if they are older than [cacheTTL].
func (c *Collector) refresh() {
	if c.last.Load() != nil && c.Now().Sub(c.read) < cacheTTL {
		return
	}
	var metrics []prometheus.Metric
	var problems []string
	if kernel, err := c.Open(); err != nil {
		problems = []string{err.Error()}
	} else {
		var silent []string
		metrics, silent, problems = c.collect(kernel, statedb.Collect(c.Allocations.All(c.DB.ReadTxn())))
		kernel.Close()
		if !slices.Equal(silent, c.silent) {
			c.silent = silent
			c.Silent(silent)
		}
	}
	for _, problem := range c.failed.Replace(problems...) {
		c.Logger.Warn("Cannot read a device's counters, so it has no traffic metrics", "error", problem)
	}
	c.last.Store(&metrics)
	c.read = c.Now()
}

// collect reads the rows' counters. silentPFs are sorted.
func (c *Collector) collect(kernel Kernel, rows []*tables.DRAAllocation,
) (metrics []prometheus.Metric, silentPFs, problems []string) {
	pfs := map[string]map[int]rtlink.Counters{}
	silent := map[string]bool{}
	for _, row := range rows {
		if c.baselines[useOf(row)] == nil {
			c.baselines[useOf(row)] = baseline{}
		}
		base := c.baselines[useOf(row)]
		exported := families
		info := device.InfoOf(row.PreparedDevice)
		pf := info.VF.PFName
		vf := info.VF.Index
		values := []string{row.DeviceName, pf, row.Pool, row.Config.Network, row.ClaimNamespace, row.PodName, row.ClaimName}
		ofRDMA, rdmaErr := c.collectRDMA(row, values)
		metrics = append(metrics, ofRDMA...)
		if rdmaErr != nil {
			problems = append(problems, rdmaErr.Error())
		}
		var counters rtlink.Counters
		found := false
		isSilent := false
		err := error(nil)
		switch {
		case isInPod(row):
			counters, found, err = link(kernel, row)
			exported = linkFamilies
		case needsPFCounters(row) && pf != "":
			if _, asked := pfs[pf]; !asked {
				pfs[pf], err = kernel.VFs(pf)
				if err != nil {
					err = fmt.Errorf("counters of the VFs of PF %s: %w", pf, err)
				}
				for _, ofVF := range pfs[pf] {
					if ofVF != (rtlink.Counters{}) {
						c.reportsTraffic[pf] = true
					}
				}
			}
			counters, found = pfs[pf][vf]
			if !found || !c.reportsTraffic[pf] {
				silent[pf] = true
				isSilent = true
			}
		}
		if err != nil {
			problems = append(problems, err.Error())
		}
		if !found {
			continue
		}
		for _, f := range exported {
			value := base.since(series{desc: f.desc}, f.value(counters))
			if !isSilent {
				metrics = append(metrics, prometheus.MustNewConstMetric(f.desc, prometheus.CounterValue, value, values...))
			}
		}
	}
	return metrics, slices.Sorted(maps.Keys(silent)), problems
}

// isInPod reports whether the device's interface is still in the pod's network namespace.
func isInPod(row *tables.DRAAllocation) bool {
	return row.Attachment != nil && !row.Attachment.Moved && row.Attachment.IfIndex != 0
}

// needsPFCounters reports whether the device is in use but has no interface to query, because it has a userspace driver
// or the pod has moved the interface.
func needsPFCounters(row *tables.DRAAllocation) bool {
	return row.Config.Driver != "" || row.Attachment != nil || row.PreparedDevice.Link().IsZero()
}

// link returns the counters of a device's interface. It finds none if the index now belongs to another device.
func link(kernel Kernel, row *tables.DRAAllocation) (rtlink.Counters, bool, error) {
	counters, parent, found, err := kernel.Link(row.Attachment.NetNS, row.Attachment.DeviceIndex())
	if err != nil {
		return rtlink.Counters{}, false, fmt.Errorf("counters of device %s in pod %s: %w", row.DeviceName, row.Pod(), err)
	}
	return counters, found && parent == row.PreparedDevice.Link().Device, nil
}
