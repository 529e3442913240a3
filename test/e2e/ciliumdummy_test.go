// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

const eightDummies = `kubectl apply -f - <<END
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: dummies}
spec:
  spec:
    deviceManagerConfigs:
      dummy: {enabled: true, count: 8}
    pools:
    - {name: dummies, filter: {deviceManagers: [dummy]}}
END`

// TestAsCiliumTests does what the test network-driver-dummy of Cilium's CLI does to a driver, with the parameters that
// Cilium's driver has. Its containers do not list their claims, and two pods of a node have the same addresses.
func TestAsCiliumTests(t *testing.T) {
	e := startOnRelease(t)
	e.onNode(e.node, "modprobe dummy numdummies=0")
	e.mustShell(eightDummies)
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "dummies", 8)
	}
	e.class("dummy", "dummies")
	e.template("static", e.one("dummy"), config(`{"podIfName": "net1", "ipv4Addr": "192.0.2.7/24",
"ipv6Addr": "2001:db8::7/64", "interfaceSysctlIPv4": {"arp_ignore": "1"}}`, "net"))
	startPod := func(name, template string) {
		e.customPod(name, e.node.Name(), template, func(pod *corev1.Pod) {
			pod.Spec.Containers[0].Resources.Claims = nil
			pod.Spec.Containers[0].SecurityContext = nil
		})
	}
	requireAddresses := func(pod string) {
		e.waitRunning(pod)
		require.Empty(e, e.interfaceProblem(pod, "net1"))
		require.Regexp(e, `(?s)inet 192\.0\.2\.7/24.*inet6 2001:db8::7/64`, e.mustInPod(pod, "ip address show net1"))
		require.Contains(e, e.mustInPod(pod, "cat /proc/sys/net/ipv4/conf/net1/arp_ignore"), "1")
		e.waitForClaimIPs(pod, "192.0.2.7/24", "2001:db8::7/64")
	}
	startPod("before", "static")
	requireAddresses("before")
	e.deleteAgent(e.node)
	startPod("after", "static")
	requireAddresses("after")
	requireAddresses("before")

	// One request takes the other six devices under their own names. A further pod waits until one is free.
	rest := e.one("dummy")
	rest[0].Exactly.Count = 6
	e.template("rest", rest)
	startPod("rest", "rest")
	e.waitRunning("rest")
	require.Contains(e, e.mustInPod("rest", "ls /sys/class/net | grep -c '^dummy[0-7]$'"), "6")
	startPod("ninth", "static")
	e.waitForEvent("ninth", "FailedScheduling")
	e.deletePods("before")
	requireAddresses("ninth")

	e.deletePodsAndWaitForRelease("after", "rest", "ninth")
	require.Empty(e, e.onNode(e.node, "ip -o link show type dummy"))
}
