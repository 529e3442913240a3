// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package counters

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// labels are the labels of every series. Series exist only for devices that are in use by a pod.
var labels = []string{"device", "pf", "pool", "network", "namespace", "pod", "claim"}

// family pairs a metric with the counter that it exports.
type family struct {
	desc  *prometheus.Desc
	value func(rtlink.Counters) uint64
}

// linkFamilies adds the counters that only an interface has.
var linkFamilies = slices.Concat(families, []family{
	{counter("device_receive_errors_total", "Packets for a device that had errors."),
		func(c rtlink.Counters) uint64 { return c.RxErrors }},
	{counter("device_transmit_errors_total", "Packets that a device failed to send."),
		func(c rtlink.Counters) uint64 { return c.TxErrors }},
})

var families = []family{
	{counter("device_receive_bytes_total", "Bytes that the pod has received through a device."), func(c rtlink.Counters) uint64 { return c.RxBytes }},
	{counter("device_receive_packets_total", "Packets that the pod has received through a device."), func(c rtlink.Counters) uint64 { return c.RxPackets }},
	{counter("device_receive_dropped_total", "Packets for a device that were dropped."), func(c rtlink.Counters) uint64 { return c.RxDropped }},
	{counter("device_transmit_bytes_total", "Bytes that the pod has sent through a device."), func(c rtlink.Counters) uint64 { return c.TxBytes }},
	{counter("device_transmit_packets_total", "Packets that the pod has sent through a device."), func(c rtlink.Counters) uint64 { return c.TxPackets }},
	{counter("device_transmit_dropped_total", "Packets of a device that were dropped."), func(c rtlink.Counters) uint64 { return c.TxDropped }},
}

func counter(name, help string, moreLabels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName("cilium", "networkdriver", name), help,
		slices.Concat(labels, moreLabels), nil)
}
