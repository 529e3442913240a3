// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package counters

import (
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
)

// rdmaCounter has the counter's name in a label, because each driver has its own set of counters.
var rdmaCounter = counter("device_rdma_port_total",
	"Port counters of the pod's RDMA device. On a macvlan or ipvlan parent, they include all users of the port.",
	"counter")

// collectRDMA returns the metrics of the row's RDMA device, if its pod uses one. values holds one value for each of
// [labels].
func (c *Collector) collectRDMA(row *tables.DRAAllocation, values []string) (metrics []prometheus.Metric, err error) {
	if c.RDMA == nil || !row.Config.RDMA || row.Attachment == nil {
		return nil, nil
	}
	counters, err := c.RDMA(row.Attachment.NetNS, device.InfoOf(row.PreparedDevice).RDMAPort().Device)
	if err != nil {
		return nil, fmt.Errorf("RDMA counters of device %s in pod %s: %w", row.DeviceName, row.Pod(), err)
	}
	for name, value := range counters {
		metrics = append(metrics, prometheus.MustNewConstMetric(rdmaCounter, prometheus.CounterValue,
			c.baselines[useOf(row)].since(series{rdmaCounter, name}, value), slices.Concat(values, []string{name})...))
	}
	return metrics, nil
}

// ReadRDMA implements [Params.RDMA] with the kernel. It adds up the ports of a device that has several.
func ReadRDMA(netns, name string) (map[string]uint64, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	socket, err := rtlink.DialRDMA(ns)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	counters, err := socket.Counters(name)
	if err != nil {
		return nil, err
	}
	traffic := rdmaport.Own.Counters(name)
	if len(traffic) == 0 { // the device may be exclusive to the pod
		err = rdmaport.In(netns, func(devices rdmaport.Devices) error {
			traffic = devices.Counters(name)
			return nil
		})
	}
	maps.Copy(counters, traffic)
	return counters, err
}
