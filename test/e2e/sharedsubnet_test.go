// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSharedSubnet checks two networks with separate ranges of one subnet, in which the node has addresses too. A pod
// gets the only address that is left, or a static IP outside the ranges, and the kernel has its on-link routes.
func TestSharedSubnet(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), mixedSpec(3))
	e.waitDevices(n.Name(), "fast-net", 3)
	e.class("dummy", "fast-net")
	e.onNode(n, "for i in $(seq 2 29); do ip address add 10.78.60.$i/32 dev lo; done")
	e.atEnd(func() { e.onNode(n, "ip address flush dev lo to 10.78.60.0/24") })
	e.network("first", `{namespaceSelector: {}, subnets: [
		{cidr: 10.78.60.0/24, ranges: [{from: 10.78.60.2, to: 10.78.60.30}]},
		{cidr: 'FD75:0:0:1::/64', gateway: 'FE80::1'}],
		routes: [{to: 'fd80::/16'}, {to: 224.0.0.0/4}, {to: 198.51.100.0/24, via: 169.254.7.1}]}`)
	e.network("second", `{namespaceSelector: {}, subnets: [
		{cidr: 10.78.60.0/24, exclude: [10.78.60.1-10.78.60.39, 10.78.60.41-10.78.60.254]}]}`)
	e.networkTemplate("dynamic", "dummy", "first", `{"network": %q, "podIfName": "net1"}`)
	e.networkTemplate("static", "dummy", "first", `{"network": %q, "podIfName": "net1", "addresses": ["10.78.60.200"]}`)
	e.networkTemplate("other", "dummy", "second", `{"network": %q, "podIfName": "net1"}`)
	for _, pod := range []string{"dynamic", "static", "other"} {
		e.pod(pod, n.Name(), pod)
	}
	e.waitRunning("dynamic", "static", "other")
	e.waitForClaimIPs("dynamic", "10.78.60.30/24")
	e.waitForClaimIPs("static", "10.78.60.200/24")
	e.waitForClaimIPs("other", "10.78.60.40/24")
	routes := e.mustInPod("dynamic", "ip route; ip -6 route")
	for _, want := range []string{
		"fd80::/16 via fe80::1 dev net1", "224.0.0.0/4 dev net1", "198.51.100.0/24 via 169.254.7.1 dev net1",
	} {
		require.Contains(e, routes, want)
	}
	e.deletePods("dynamic", "static", "other")
	e.waitNoAllocations(n)
}
