// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// The tests of this file let a node reach its own pod app, on the NIC that has the node's address.

// TestNodePath has a macvlan pod with a lease.
func TestNodePath(t *testing.T) {
	e := chartOnNamespaces(t, 1)
	server, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.withNodePath("--dhcp", func() {
		e.deleteAgent(e.node)
		e.requirePathToApp()
		e.rebootWithChart(e.node)
	})
}

// TestNodePathOnEmulatedNode has the kernel's ipvlan, and a real reboot.
func TestNodePathOnEmulatedNode(t *testing.T) {
	e := startOnRelease(t)
	e.withNodePath("--ipvlan default"+onNodesLAN, func() {})
	e.withNodePath(onNodesLAN, func() { e.rebootWithChart(e.node) })
}

// TestNodePathBesideCilium has Cilium's programs on the parent.
func TestNodePathBesideCilium(t *testing.T) {
	e := imagesOnNamespaces(t, 1, lab.NodeOptions{PrimaryNetwork: lab.Cilium})
	e.installChart()
	e.withNodePath(onNodesLAN, func() {
		e.mustShell(restartCilium + ciliumRolledOut)
		programs := e.waitForText(func() string { return e.onNode(e.node, "find /sys/fs/bpf/cilium/devices") },
			"mgmt0/links/cil_from_netdev")
		require.NotContains(e, programs, linkmark.NodeLinkPrefix)
		e.startOn("plain", e.node.Name())
		e.waitRunning("plain")
		e.waitReachable("plain", nodesGateway)
		e.deletePods("plain")
	})
}

// withNodePath creates a network with these flags, and requires a path to its pod before and after a disruption.
func (e *T) withNodePath(flags string, disrupt func()) {
	links := e.hostState(e.node)
	routing := e.routing()
	e.mustShell("kubectl ndev create lan --reachable-from-node " + flags)
	e.startLANPod("app", "lan", "", dropNetRaw)
	e.waitRunning("app")
	address := e.requirePathToApp()
	require.Contains(e, e.mustInPod("app", "ip address show lan"), address+"/")
	require.Contains(e, e.mustInPod("app", "ip route get "+e.node.Address()), "dev eth0")
	require.Contains(e, e.onNode(e.node, "ping -c 1 -W 2 -I mgmt0 "+address+" || true"), "100% packet loss",
		"the parent itself has no path")
	disrupt()
	e.requirePathToApp()

	e.deletePodsAndWaitForRelease("app")
	e.eventually("the node's routes and rules", func() string { return cmp.Diff(routing, e.routing()) })
	e.requireRestored(e.node, links)
	e.retryShell("kubectl ndev delete lan")
	e.waitNoNetworks()
}

// routing omits the interfaces of Cilium, which come and go with its pods and its restarts.
func (e *T) routing() (facts []string) {
	all, err := nodestate.ReadRouting(e.ctx, e.node)
	require.NoError(e, err)
	for _, fact := range all {
		if !strings.Contains(fact, " lxc") && !strings.Contains(fact, " cilium_") {
			facts = append(facts, fact)
		}
	}
	return facts
}

// requirePathToApp returns the one address that the node routes to a pod. It does not enter the pod, whose status is
// outdated after a reboot.
func (e *T) requirePathToApp() (address string) {
	e.Helper()
	route := e.waitForText(func() string {
		return e.onNode(e.node, fmt.Sprintf("ip route show table %d 2>&1 || true", linkmark.NodeTable))
	}, "dev "+linkmark.NodeLinkPrefix, "src "+e.node.Address())
	require.NotContains(e, route, "\n")
	address = strings.Fields(route)[0]
	e.waitForText(func() string { return e.onNode(e.node, "ping -c 1 -W 2 "+address+" 2>&1 || true") },
		" 0% packet loss")
	require.NotContains(e, e.onNode(e.node, "ip -o address"), linkmark.NodeLinkPrefix)
	e.requireReachedFromLAN(address)
	e.requireReachedFromLAN(e.node.Address())
	return address
}
