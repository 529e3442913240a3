// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import "github.com/prometheus/client_golang/prometheus"

func (m *Map) metrics() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "cilium", Subsystem: "networkdriver_operator", Name: "map_viewers",
		Help: "Browsers that have the device map open. The operator watches the map's objects only while there are " +
			"any.",
	}, func() float64 { return float64(m.watches.count()) })
}
