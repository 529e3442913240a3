// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// metric returns the value of the agent's metric for a pod, and whether the series exists.
func (e *T) metric(n *lab.Node, name, pod string, labels ...string) (float64, bool) {
	e.Helper()
	metrics, err := e.Metrics(e.ctx, n)
	require.NoError(e, err)
	for line := range strings.Lines(metrics) {
		if slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		if strings.HasPrefix(line, name+"{") && strings.Contains(line, `namespace="`+e.ns+`"`) && strings.Contains(line, `pod="`+pod+`"`) {
			value, err := strconv.ParseFloat(strings.Fields(line)[1], 64)
			require.NoError(e, err, line)
			return value, true
		}
	}
	return 0, false
}

// requireCountedTraffic checks that the traffic between the pods a and b appears in the metrics of both VFs, labeled
// with the pods' names.
func (e *T) requireCountedTraffic() {
	n := e.node
	ips := map[string]string{"a": "10.78.0.1", "b": "10.78.0.2"}
	for pod, ip := range ips {
		e.addAddress(pod, ip)
	}
	e.waitReachable("a", ips["b"])

	const (
		received = "cilium_networkdriver_device_receive_bytes_total"
		sent     = "cilium_networkdriver_device_transmit_bytes_total"
		pings    = 500
		frame    = 14 + 20 + 8 + 1400 // Ethernet, IPv4, ICMP, data
	)
	read := func(name, pod string) float64 {
		value, found := e.metric(n, name, pod)
		require.True(e, found, "%s of pod %s", name, pod)
		return value
	}
	names := map[string]string{"received": received, "sent": sent}
	start := map[string]float64{}
	for pod := range ips {
		for direction, name := range names {
			start[pod+direction] = read(name, pod)
		}
	}
	out := e.mustInPod("a", fmt.Sprintf("ping -q -c %d -i 0.01 -s 1400 %s", pings, ips["b"]))
	require.Contains(e, out, fmt.Sprintf("%d packets transmitted, %d", pings, pings), "every ping must be answered")
	for pod := range ips {
		for direction, name := range names {
			bytes := 0.
			// The agent caches the counters for 5 seconds.
			e.eventually("counter of bytes "+direction, func() string {
				bytes = read(name, pod) - start[pod+direction]
				return problemIf(bytes < 0.98*pings*frame, fmt.Sprintf("%.0f bytes", bytes))
			})
			e.Logf("pod %s has %s %.0f bytes in %d frames of %d", pod, direction, bytes, pings, frame)
			require.InEpsilon(e, pings*frame, bytes, 0.02, "pod %s, %s", pod, direction)
		}
	}
}

// requireNoCounters checks a pod whose VF is bound to a userspace driver. igb keeps no VF counters, and the kernel
// reports zeros. The pod then has no series, and the NodeConfig's status names the PF.
func (e *T) requireNoCounters(pod string) {
	e.eventually("NodeConfig names the PF", func() string {
		_, found := e.metric(e.node, "cilium_networkdriver_device_receive_bytes_total", pod)
		require.False(e, found, "a VF without counters must have no series")
		return cmp.Diff([]string{lab.Uplink}, e.configStatus(e.node.Name()).WithoutCounters)
	})
}
