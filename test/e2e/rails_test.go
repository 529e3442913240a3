// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// railAddresses holds the IPv4 and the IPv6 address that a pod must get, by node and rail.
type railAddresses map[string][2][]netip.Prefix

// TestLongRails runs examples/rails.yaml on two nodes whose PFs are cabled to FRR routers. The rails are not connected
// to each other, so a reply proves that both packets took the right rail. Each pod has the name of its node.
func TestLongRails(t *testing.T) {
	e := startChart(t)
	e.atEnd(func() {
		e.Log(e.mustShell("kubectl get ndnet,ndprefix,ndaddr -o wide; kubectl delete pods --all"))
		e.deletePodsAndWaitForRelease()
		e.removeAgents()
		for _, n := range e.nodes {
			e.removeVFs(n)
			e.onNode(n, "echo 0 > /sys/class/net/"+lab.Uplink2+"/device/sriov_numvfs")
		}
	})
	e.mustShell("kubectl apply -f examples/rails.yaml")
	addresses := e.awaitRailAddresses()
	e.startRails(addresses)
	for _, independent := range []step{
		{"traffic", func(e *T) { e.testRailTraffic(addresses) }},
		{"aligned", func(e *T) { e.testAlignedRails(addresses) }},
		{"prefix of the PF", (*T).testPrefixOfPF},
	} {
		e.runSteps([]step{independent})
	}
}

func (e *T) testRailTraffic(addresses railAddresses) {
	e.atEnd(func() { e.deletePodsAndWaitForRelease("node1", "node2") })
	e.pod("node1", "node1", "rails")
	e.pod("node2", "node2", "rails")
	e.waitRunning("node1", "node2")
	e.requireRailTraffic(addresses)
	e.mustShell("kubectl -n kube-system delete pod " + e.agentPods()["node1"].Name + agentRolledOut)
	e.requireRailTraffic(addresses)
}

// awaitRailAddresses reads the nodes' prefixes with kubectl, as the administrator of the switches does.
func (e *T) awaitRailAddresses() railAddresses {
	addresses := railAddresses{}
	for _, n := range e.nodes {
		var prefixes []string
		e.eventually("prefixes of "+n.Name(), func() string {
			out := e.mustShell("kubectl get ndprefix --ignore-not-found -o jsonpath='{.status.assigned[*]}' rails." + n.Name())
			if prefixes = strings.Fields(out); len(prefixes) != 4 {
				return "the node has: " + out
			}
			return ""
		})
		var own [2][]netip.Prefix
		for i, text := range prefixes {
			prefix := netip.MustParsePrefix(text)
			own[i/2] = append(own[i/2], netip.PrefixFrom(prefix.Addr().Next(), prefix.Bits()))
		}
		addresses[n.Name()] = own
	}
	return addresses
}

func (e *T) startRails(addresses railAddresses) {
	for rail, pf := range []string{lab.Uplink, lab.Uplink2} {
		var ports [2]lab.RailPort
		for i, n := range e.nodes {
			own := addresses[n.Name()][rail]
			ports[i] = lab.RailPort{Node: n, Gateways: []netip.Prefix{own[0].Masked(), own[1].Masked()}}
		}
		routers, err := cluster.StartRail(pf, ports)
		require.NoError(e, err)
		e.atEnd(func() {
			if e.Failed() {
				e.Log(routers.Log())
			}
			assert.NoError(e, routers.Stop())
		})
	}
}

func (e *T) requireRailTraffic(addresses railAddresses) {
	e.Log(e.mustInPod("node1", "ip address; ip rule; ip route"))
	for rail, own := range addresses["node1"] {
		for family, address := range own {
			peer := addresses["node2"][rail][family].Addr()
			require.Contains(e, e.mustInPod("node1", fmt.Sprint("ip address show rail", rail)), address.String())
			e.waitReachable("node1", peer.String())
			e.waitReachable("node2", fmt.Sprintf("-I %s %s", peer, address.Addr()))
		}
	}
	e.requireUnreachable("node1", "-I rail0 "+addresses["node2"][1][0].Addr().String())
}

// testPrefixOfPF also checks the rail's own VLAN and interface name.
func (e *T) testPrefixOfPF() {
	e.network("pf", `{namespaceSelector: {}, rails: [{pool: rail0, vlan: 1001, podIfName: roce0}],
  subnets: [{cidr: 10.77.22.0/24, pool: rail0, perNode: {source: Parent}}]}`)
	e.onNode(e.node, "ip address add 10.77.22.5/30 dev "+lab.Uplink)
	e.atEnd(func() { e.onNode(e.node, "ip address del 10.77.22.5/30 dev "+lab.Uplink) })
	e.class("rail0", "rail0")
	e.networkTemplate("pf", "rail0", "pf", `{"network": %q}`)
	e.pod("pf", e.node.Name(), "pf")
	e.waitRunning("pf")
	require.Contains(e, e.mustInPod("pf", "ip address show roce0"), "10.77.22.6/30")
	require.Equal(e, 1001, e.vlanOf(e.node, 0))
	require.Contains(e, e.mustShell("kubectl get ndprefix"), "10.77.22.4/30")
}
