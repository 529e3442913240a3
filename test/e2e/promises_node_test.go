// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/test/e2e/promises"
	"github.com/cilium/networkdriver/test/lab"
)

// This file has the checks of TestPromises that are about the node.

// watchNodeConnection connects the node to its file server, and returns the check that nothing has disturbed that
// connection since. A wrong route breaks it only if a packet passes at that time, so the check also sees each route.
func (s *promiseSite) watchNodeConnection() (check func()) {
	const monitor, marker = "route-monitor", "192.0.2.141"
	server := s.OwnSubnet() + promises.FileServer
	routes := s.markLog(s.node, monitor)
	require.NoError(s, s.node.Start(s.ctx, monitor, "ip", "-o", "monitor", "route"))
	s.atEnd(func() { _, _ = s.node.Kill(s.ctx, monitor) })
	s.eventually(monitor, func() string {
		s.onNode(s.node, fmt.Sprintf("ip route add blackhole %[1]s && ip route delete blackhole %[1]s", marker))
		return problemIf(len(s.matchingLogLines(routes, marker)) == 0, "has not reported the test's route yet")
	})
	connection := s.connect("node", "", server)
	return func() {
		problem := connection.problem()
		if wrong := s.matchingLogLines(routes, server+" dev "+linkmark.NodeLinkPrefix); len(wrong) > 0 {
			problem = fmt.Sprintf("the node has had a route that takes its file server to a pod: %q %s", wrong, problem)
		}
		s.judge(promises.NodeKeepsConnection, s.app, problem)
	}
}

// nodeState is what the driver may change on a node only while it has pods.
type nodeState struct {
	links hostState
	// facts has the routes, the rules, and what showLeftovers prints.
	facts []string
}

// showLeftovers also has the settings of the NIC and the bridge ports, because [hostState] omits veths.
const showLeftovers = `ip -d link show ` + lab.Uplink + ` | grep -oE '(mtu|promiscuity|allmulti) [0-9]+'
tc qdisc show dev ` + lab.Uplink + ` | grep -E 'ingress|clsact|tbf'
ip -o link | grep -oE ' ` + linkmark.PortPrefix + `[^ ]*'
ip neighbor show nud permanent
nft list tables
ls /sys/fs/bpf/cilium-network-driver /run/cdi 2>/dev/null | grep -v -e : -e '^$'
true`

func (s *promiseSite) nodeState() nodeState {
	leftovers := strings.Split(s.onNode(s.node, showLeftovers), "\n")
	return nodeState{s.hostState(s.node), append(s.routing(), leftovers...)}
}

func (s *promiseSite) checkRestored(before nodeState) {
	s.await(promises.NodeIsRestored, s.app, func() string {
		return s.difference(s.node, before.links) + cmp.Diff(before.facts, s.nodeState().facts)
	})
	if !s.plan.Main.Has(promises.Macvlan) {
		return
	}
	// No program on the node lists the parent's filter, so a macvlan of the test shows whether it is gone.
	const probe = "probe"
	s.onNode(s.node, fmt.Sprintf("ip link add link %s name %s type macvlan && ip link set %[2]s addrgenmode none up",
		lab.Uplink, probe))
	s.await(promises.NodeIsRestored, s.app, func() string { return s.taggedFramesProblem("", probe) })
	s.onNode(s.node, "ip link delete "+probe)
}
