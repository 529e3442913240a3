// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/oracle"
)

// TestLongOracle compares the driver with the CNI plugins for the kinds of link that need a node's kernel modules.
func TestLongOracle(t *testing.T) {
	needsLab(t)
	dir, err := filepath.Abs(filepath.Join(cluster.ShareDir(), "plugins"))
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	require.NoError(t, oracle.BuildPlugins(t.Context(), repository, dir, cluster.Arch()))
	output, status := runOnNode(t, cluster.Nodes()[0], "test/oracle",
		"-test.v -test.run=SameAsPlugins -test.timeout=30m -modules -plugins="+path.Join(lab.ShareDir, "plugins"))
	t.Log(output)
	require.Zero(t, status)
	require.Contains(t, output, "Compared 200 cases")
}

// TestLongMigratedPods checks details that pods of Multus depend on.
func TestLongMigratedPods(t *testing.T) {
	const (
		pods    = " -f " + multusFiles + "migrated-pods.yaml"
		convert = "kubectl ndev convert -f " + multusFiles + "migrated-networks.yaml" + pods
	)
	e := startWithoutDriver(t)
	e.atEnd(func() { e.onNode(e.node, "ip link del lan0; ip link del lan1; ip netns del router") })
	// The router answers for the outside address only through a route, not through ARP.
	e.onNode(e.node, `set -e; ip netns add router
for i in 0 1; do ip link add lan$i up type veth peer port$i netns router; ip -n router link set port$i up; done
ip link add vlan20 up link lan0 type vlan id 20
ip netns exec router sh -ec 'ip link add tagged up link port0 type vlan id 20; ip address add 10.220.0.1/24 dev tagged
ip address add 10.228.0.1/24 dev port0; ip address add 10.226.0.254/24 dev port0
ip address add `+outsideAddress+` dev port1; echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore'
ip link set `+lab.Uplink+` up`)
	e.mustShell(`helm install network-driver "$CHART" -n kube-system --set networkDriver.enabled=true \
  --set multusAnnotations.enabled=true --set 'clusterCIDRs={10.88.0.0/24,10.244.0.0/16,10.96.0.0/12}'` + rolledOut)
	e.mustShell(convert + " | kubectl apply -f -")
	e.waitDevices(e.node.Name(), "macvlan-lan0", 1)
	var warnings string
	e.eventually("the webhook", func() string {
		out, err := e.Shell(e.ctx, repository, "kubectl apply"+pods+" 2>&1", nil)
		if warnings += out; err != nil {
			return out
		}
		return ""
	})
	require.Equal(e, 3, strings.Count(warnings, `the key "gateway" has no effect`), warnings)
	e.waitRunning("upf", "routed", "native")

	for _, c := range []struct{ name, pod, script, want string }{
		{"DeadGatewayKey", "upf", "ip route get " + outsideAddress, "dev eth0"},
		{"BoundWithSBR", "upf", "ping -c 2 -I net4 " + outsideAddress, "bytes from"},
		{"BoundWithPolicyRouting", "native", "ping -c 2 -I net1 " + outsideAddress, "bytes from"},
		{"VLANParent", "routed", "ping -c 2 10.220.0.1", "bytes from"},
		{"Sysctls", "routed", "cat /proc/sys/net/ipv6/conf/net[12]/accept_ra", `^1\n2\s*$`},
		{"EqualRoutes", "routed", "ip route | grep ^172.20", `dev net2.*\n.*dev net1`},
		{"OnlyDefaultRoute", "routed", "ip route | grep ^default", `^default via 10.226.0.254 dev net1\s*$`},
		{"OutsideTraffic", "routed", "ping -c 2 " + outsideAddress, "bytes from"},
		{"ClusterTraffic", "routed", "ip route get 10.96.0.10", "dev eth0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, _ := e.inPod(c.pod, c.script)
			require.Regexp(t, c.want, out)
		})
	}
	require.NotContains(e, strings.Join(append(e.events("upf"), e.events("routed")...), "\n"), "not found")
	e.mustShell("kubectl delete" + pods + "\n" + convert + " | kubectl delete --cascade=foreground -f -")
}
