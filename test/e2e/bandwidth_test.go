// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestBandwidth limits a VF to a rate that the emulated card can exceed. The peer is a VF in a network without a limit.
func TestBandwidth(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	e.onNode(n, "modprobe ifb numifbs=0")
	e.checkRestoredAtEnd()
	spec := sriovSpec()
	spec.Pools[0].PoolName = "limited" // The nodes of other tests must not load the modules.
	e.configure(n.Name(), spec)
	e.waitDevices(n.Name(), "limited", vfCount)
	e.class("any", "limited")
	for name, bandwidth := range map[string]string{"limited": "bandwidth: {egress: 2M, ingress: 3M},", "free": ""} {
		e.network(name, "{"+bandwidth+" pools: [limited], namespaceSelector: {}}")
		e.networkTemplate(name, "any", name, `{"network": %q, "podIfName": "net0"}`)
		e.customPod(name, n.Name(), name, func(*corev1.Pod) {})
	}
	e.waitRunning("limited", "free")
	// The node's programs run in the pods' network namespaces, so the pods' image needs no iperf3.
	enter := func(pod string) string { return "nsenter -t " + pidOf(containerOf(e.getPod(pod))) + " -n " }
	limited, free := enter("limited"), enter("free")
	subnet := fmt.Sprintf("10.82.%d.", e.subnetNumber(0))
	e.onNode(n, limited+"ip address add "+subnet+"1/24 dev net0 && "+free+"ip address add "+subnet+"2/24 dev net0")
	e.waitReachable("limited", subnet+"2")
	port := 5200
	rate := func(flags string) float64 {
		port++
		out := e.onNode(n, fmt.Sprintf(`%[1]siperf3 --server --one-off --daemon --port %[3]d
			until %[1]sss -ltn | grep -q :%[3]d; do sleep 0.2; done
			%[2]siperf3 --client %[4]s2 --port %[3]d --time 8 --length 8K --json %[5]s |
				jq .end.sum_received.bits_per_second`, free, limited, port, subnet, flags))
		bits, err := strconv.ParseFloat(out, 64)
		require.NoError(e, err)
		e.Logf("iperf3 %s: %.2f Mbit/s", flags, bits/1e6)
		return bits
	}
	requireRate := func(flags string, limit float64) {
		e.Helper()
		assert.InEpsilon(e, limit, rate(flags), 0.1)
	}
	// flood offers 4 MB past the queue. It returns what has left, and what the first limit allows with its burst.
	e.buildForPods("forger", e.Arch())
	flood := func() (sent, allowed float64) {
		count := limited + "ip -s -j link show net0 | jq '.[0].stats64.tx.bytes'"
		began := time.Now()
		out := e.onNode(n, fmt.Sprintf("before=$(%[1]s); %[2]s%[3]s/forger -flood 4000; echo $(($(%[1]s) - before))",
			count, limited, lab.ShareDir))
		sent, err := strconv.ParseFloat(out, 64)
		require.NoError(e, err)
		e.Logf("PACKET_QDISC_BYPASS: %.0f bytes in %s", sent, time.Since(began))
		return sent, 620e3 + 2e6/8*time.Since(began).Seconds()
	}
	e.waitForOutput("kubectl ndev pod "+e.ns+"/limited", "Limit: egress 2Mbit/s, ingress 3Mbit/s")
	e.killAgent(n)
	requireRate("", 2e6)
	requireRate("--reverse", 3e6)
	sent, allowed := flood()
	assert.Less(e, sent, allowed)

	// The agent finds a change that it has missed, and follows the next.
	patch := "kubectl patch ndnet " + e.networkName("limited") + ` --type merge -p '{"spec": {"bandwidth": %s}}'`
	e.mustShell(fmt.Sprintf(patch, `{"egress": "1500k"}`))
	e.startAgent(n)
	e.waitForOutput("kubectl ndev pod "+e.ns+"/limited", "Limit: egress 1500kbit/s, ingress 3Mbit/s")
	requireRate("", 1.5e6)
	e.mustShell(fmt.Sprintf(patch, `{"egress": null}`))
	e.waitForOutput("kubectl ndev pod "+e.ns+"/limited", "Limit: ingress 3Mbit/s")
	require.Greater(e, rate(""), 3.3e6, "the card must exceed the limits")
	sent, allowed = flood()
	assert.Greater(e, sent, allowed, "without a limit")

	e.deletePodsAndWaitForRelease("limited", "free")
	require.NotRegexp(e, "tbf 6e64:|ifb-", e.onNode(n, "tc qdisc; ip link"))
	e.removeVFs(n)
}
