// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

const requirementsPage = "Documentation/installation/requirements.md"

// inPodsVLAN matches what a node learns from the router in VLAN 100.
const inPodsVLAN = `10\.1\.0\.|fd00:100:`

// servers is a test on one node with netplan and one with NetworkManager.
type servers struct {
	*T
	own map[*lab.Node]*nodestate.OwnNetwork
}

// TestServers runs the README's examples beside real network managers, on a switch that offers leases and routes.
func TestServers(t *testing.T) {
	needsLab(t)
	e := servers{on(t, cluster.Nodes()...), map[*lab.Node]*nodestate.OwnNetwork{}}
	require.Equal(e, lab.Networkd, e.node.Manager(), "run this test with make test-e2e AREA=servers")
	e.ns = metav1.NamespaceDefault
	e.inChart = true
	e.atEnd(func() {
		if e.Failed() {
			e.dump()
		}
	})
	e.startRouters()
	e.importImages(images)
	for _, n := range e.nodes {
		e.eventually("the leases of "+n.Name(), func() string {
			out := e.onNode(n, "ip -o address show scope global | grep -v mgmt0 || true")
			return problemIf(strings.Count(out, " inet") != 4, "each PF needs one of each family: "+out)
		})
		var err error
		e.own[n], err = nodestate.RecordOwnNetwork(e.ctx, n)
		require.NoError(e, err)
	}
	e.mustShell("helm upgrade --install network-driver " + chartDir + commonValues + rolledOut)
	with := func(run func(servers)) func(*T) { return func(t *T) { run(servers{t, e.own}) } }
	e.runSteps([]step{
		{"Create", with(servers.create)},
		{"Pods", with(servers.startPods)},
		{"ApplyAgain", with(servers.applyAgain)},
		{"Reboot", with(servers.rebootWithPods)},
		{"Delete", with(servers.deleteWithField)},
		{"WithoutField", with(servers.deleteWithoutField)},
		{"TakenVFs", with(servers.takeVFsBack)},
		{"Firewalls", with(servers.blockBridges)},
		{"Manual", with(servers.followManual)},
	})
}

func (e servers) startRouters() {
	lan, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(lan)
	for _, vlan := range []int{0, 100} {
		router, err := e.StartRouter(e.TempDir(), vlan)
		require.NoError(e, err)
		e.stopAtEnd(router)
	}
	// The managers have asked in vain since the boot, and would pause for minutes.
	e.byManager("networkctl reconfigure ens1f0 ens2f0", "nmcli device connect ens1f0; nmcli device connect ens2f0")
}

func (e servers) onBoth(do func(*lab.Node) error) {
	e.Helper()
	var all errgroup.Group
	for _, n := range e.nodes {
		all.Go(func() error { return do(n) })
	}
	require.NoError(e, all.Wait())
}

// byManager runs one script on the node with systemd-networkd, and the other on that with NetworkManager.
func (e servers) byManager(networkd, networkManager string) {
	e.Helper()
	scripts := map[string]string{lab.Networkd: networkd, lab.NetworkManager: networkManager}
	e.onBoth(func(n *lab.Node) error {
		_, err := n.Run(e.ctx, "set -e\n"+scripts[n.Manager()])
		return err
	})
}

func (e servers) onEach(script string) { e.Helper(); e.byManager(script, script) }

// requireOwnNetwork waits until the nodes have exactly their own network, and requires that they have had nothing else
// since the last check.
func (e servers) requireOwnNetwork(nodes ...*lab.Node) {
	e.Helper()
	for _, n := range nodes {
		e.eventually("the own network of "+n.Name(), func() string {
			require.Empty(e, e.gained(n), "%s has joined another network", n.Name())
			return e.changes(n)
		})
	}
}

func (e servers) gained(n *lab.Node) string {
	gained, err := e.own[n].Gained()
	require.NoError(e, err)
	return strings.Join(gained, "\n")
}

func (e servers) changes(n *lab.Node) string {
	gained, lost, err := e.own[n].Difference(e.ctx)
	require.NoError(e, err)
	return problemIf(len(gained)+len(lost) > 0, fmt.Sprintf("gained %q, lost %q", gained, lost))
}

// waitRecovered waits until a node has lost the leases of its VFs and publishes them all.
func (e servers) waitRecovered(n *lab.Node) {
	e.Helper()
	e.eventually("the own network of "+n.Name(), func() string { return e.changes(n) })
	require.Contains(e, e.gained(n), "address 10.77.9.", "the check must notice a lease that came and went")
	e.waitDevices(n.Name(), "sriov-pool", 4)
	e.mustShell("kubectl wait --for=condition=Degraded=False --timeout=2m ndnc/" + n.Name())
}

func (e servers) waitDegraded(n *lab.Node, words ...string) string {
	e.Helper()
	return e.waitForText(func() string {
		c := meta.FindStatusCondition(e.configStatus(n.Name()).Conditions, "Degraded")
		return c.Reason + ": " + c.Message
	}, append(words, "ManagedByHost", n.Manager())...)
}

// commandIn returns the command with which a message ends.
func (e servers) commandIn(message string) string {
	_, command, found := strings.Cut(message, "on the node, run: ")
	require.True(e, found, message)
	return command
}

func (e servers) create() {
	e.Log(e.mustShell(e.readmeBlock("ndev create lan") +
		e.pageBlock("Documentation/quickstart.md", "ndev create storage") +
		"kubectl ndev create tagged --macvlan ens2f0 --vlan 100 --dhcp"))
	e.requireOwnNetwork(e.nodes[1])
	version, err := strconv.Atoi(strings.Fields(e.onNode(e.node, "networkctl --version"))[1])
	require.NoError(e, err)
	if version < 255 {
		reload := e.commandIn(e.waitDegraded(e.node, "default route", "networkctl reload"))
		require.Equal(e, reload+"\n", e.pageBlock(requirementsPage, "networkctl reload"))
		e.waitForText(func() string { return e.changes(e.node) }, "address 10.77.9.")
		e.onNode(e.node, reload)
		e.waitRecovered(e.node)
	}
}

// readmePods starts the README's pod on each node, with a limit for each network, and returns the pods' names.
func (e servers) readmePods(name string, networks ...string) (pods []string) {
	for _, n := range e.nodes {
		pod := name + "-" + n.Name()
		e.mustShell(applying(strings.NewReplacer("{name: app}", "{name: "+pod+"}",
			"/lan:", "/"+strings.Join(networks, ": 1\n        networkdriver.cilium.io/")+":").Replace(e.readmeBlock("kind: Pod")) +
			"  terminationGracePeriodSeconds: 1\n  nodeSelector: {kubernetes.io/hostname: " + n.Name() + "}\n"))
		pods = append(pods, pod)
	}
	return pods
}

func (e servers) startPods() {
	e.waitRunning(slices.Concat(e.readmePods("app", "lan", "storage"), e.readmePods("tagged", "tagged"))...)
	e.requireTraffic()
}

func (e servers) requireTraffic() {
	e.Helper()
	for _, n := range e.nodes {
		e.waitReachable("app-"+n.Name(), "-I lan "+lab.LANServerAddress)
		e.waitReachable("app-"+n.Name(), "-I storage "+lab.VLANRouterAddress)
		e.waitReachable("tagged-"+n.Name(), "-I tagged "+lab.VLANRouterAddress)
	}
	e.requireOwnNetwork(e.nodes...)
}

func (e servers) applyAgain() {
	e.onEach("sysctl net.ipv6.conf.all.disable_ipv6=0")
	e.byManager("netplan apply",
		`for uuid in $(nmcli -g UUID,TYPE con | sed -n 's/:802-3-ethernet//p'); do nmcli con up $uuid; done
firewall-cmd --reload`)
	e.requireTraffic()
}

func (e servers) reboot() { e.onBoth(func(n *lab.Node) error { return n.Reboot(e.ctx) }) }

func (e servers) rebootWithPods() {
	containers := map[string]string{}
	for _, pod := range []string{"app-node1", "app-node2", "tagged-node1", "tagged-node2"} {
		containers[pod] = containerOf(e.getPod(pod))
	}
	e.reboot()
	for _, n := range e.nodes {
		e.waitVFsOnHost(n, "virtfn*")
	}
	for pod, old := range containers {
		e.waitNextContainer(pod, old)
	}
	e.requireTraffic()
}

// waitVFsOnHost waits until the PF's directory in sysfs has a matching file for each VF.
func (e servers) waitVFsOnHost(n *lab.Node, pattern string) {
	e.onNode(n, "for i in $(seq 90); do set -- /sys/class/net/ens1f0/device/"+pattern+"; [ $# = 4 ] && exit; sleep 2; done; false")
}

// deleteWithoutAgent lets the kernel return the pods' VFs, and calls meanwhile before the agents are back.
func (e servers) deleteWithoutAgent(pods []string, meanwhile func()) {
	restoreAgents := e.removeAgents()
	e.mustShell("kubectl delete pod --force --grace-period=0 " + strings.Join(pods, " "))
	for _, n := range e.nodes {
		e.waitVFsOnHost(n, "virtfn*/net/*")
		require.Contains(e, e.vlans(n), 100)
	}
	meanwhile()
	restoreAgents()
	e.deletePodsAndWaitForRelease()
}

func (e servers) deleteWithField() {
	second := e.readmePods("second", "storage")
	e.waitRunning(second...)
	e.deletePods("app-node1", "app-node2", "tagged-node1", "tagged-node2")
	e.deleteWithoutAgent(second, func() { e.requireOwnNetwork(e.nodes...) })
	e.requireOwnNetwork(e.nodes...)

	// The rules do not cover an administrator's link that has the name of the agent's.
	e.onEach(`ip link add link ens2f0 ens2f0.100 type vlan id 7; udevadm settle
properties=$(udevadm info /sys/class/net/ens2f0.100); ip link delete ens2f0.100
case $properties in *CILIUM*) exit 1; esac`)
}

func (e servers) setUnmanaged(value bool) {
	e.mustShell(applying(fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig,
  metadata: {name: own}, spec: {spec: {deviceManagerConfigs: {sriov: {enabled: true}},
  pools: [{name: sriov-pool, claims: NetworkOnly, unmanaged: %t, filter: {pfNames: [ens1f0]}}]}}}
`, value)))
}

func (e servers) deleteWithoutField() {
	e.setUnmanaged(false)
	for _, n := range e.nodes {
		e.waitForText(func() string { return e.onNode(n, "ls /run/udev/rules.d/*-vfs.rules || echo none") }, "none")
	}
	first, second := e.readmePods("first", "storage"), e.readmePods("last", "storage")
	e.waitRunning(slices.Concat(first, second)...)
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	// The next sandbox gets the VF in its VLAN again, although a manager has had it meanwhile.
	for _, pod := range first {
		e.replaceSandbox(pod)
		e.waitReachable(pod, "-I storage "+lab.VLANRouterAddress)
		e.mustInPod(pod, "ping -i 0.1 "+lab.VLANRouterAddress+" >/dev/null 2>&1 &")
	}
	e.deletePods(first...)
	for _, n := range e.nodes {
		e.waitDegraded(n, "set unmanaged: true")
		require.NotRegexp(e, inPodsVLAN, e.gained(n))
	}
	vlans := map[int]bool{}
	for _, f := range capture.Frames() {
		if f.FromNode && f.EtherType == unix.ETH_P_IP &&
			netip.AddrFrom4([4]byte(f.Payload[16:20])).String() == lab.VLANRouterAddress {
			vlans[f.VLAN] = true
		}
	}
	require.Equal(e, map[int]bool{100: true}, vlans, "the VLANs of the pods' frames")

	e.deleteWithoutAgent(second, func() {
		e.waitForText(func() string { return e.changes(e.nodes[1]) }, "address 10.1.0.", "address fd00:100:")
	})
	for _, n := range e.nodes {
		e.waitDegraded(n, "set unmanaged: true")
		require.NotRegexp(e, inPodsVLAN, e.changes(n))
	}
}

func (e servers) takeVFsBack() {
	e.onEach("for count in 0 4; do echo $count > /sys/class/net/ens1f0/device/sriov_numvfs; done")
	e.waitForOutput("kubectl ndev create other --sriov ens1f0 --vlan 200 2>&1",
		"node1: unavailable: "+lab.Networkd, "node2: unavailable: "+lab.NetworkManager, "set unmanaged: true")
	pods := e.readmePods("waiting", "storage")
	for i, n := range e.nodes {
		e.waitForOutput("kubectl ndev pod "+pods[i]+" | tr -s ' \n' ' '", n.Manager(), "Fix: set unmanaged: true")
		e.waitForText(func() string { return e.changes(n) }, "address 10.77.9.")
	}
	e.setUnmanaged(true)
	e.waitRunning(pods...)
	e.deletePodsAndWaitForRelease(pods...)
	for _, n := range e.nodes {
		e.waitRecovered(n)
	}

	// An administrator can override the rules.
	n := e.nodes[1]
	e.onNode(n, `vf=$(ls /sys/class/net/ens1f0/device/virtfn3/net)
nmcli device set $vf managed yes; nmcli device connect $vf`)
	e.waitForText(func() string { return e.changes(n) }, "address 10.77.9.")
	e.onNode(n, e.commandIn(e.waitDegraded(n, "nmcli")))
	e.waitRecovered(n)
}

// blockBridges cuts a pod off from its neighbor, with rules like those of Docker and flannel, and with firewalld.
func (e servers) blockBridges() {
	const neighbor = "10.10.0.200"
	e.onEach(`modprobe br_netfilter; ip link add br1 up type bridge; ip netns add neighbor
ip link add veth-neighbor up master br1 type veth peer eth0 netns neighbor
ip -n neighbor link set eth0 up; ip -n neighbor address add ` + neighbor + "/24 dev eth0")
	e.onNode(e.node, `iptables-restore --noflush <<END
*filter
:FORWARD DROP
-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -m comment --comment replies -j ACCEPT
-A FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -s 10.244.0.0/16 -j ACCEPT
COMMIT
END`)
	e.mustShell("kubectl ndev create bridged --bridge br1 --subnet 10.10.0.0/24 --range 10.10.0.10-10.10.0.20")
	pods := e.readmePods("bridged", "bridged")
	e.waitRunning(pods...)
	for i, firewall := range []string{"iptables", "firewalld"} {
		health := func() string {
			claim := e.getPod(pods[i]).Status.ExtendedResourceClaimStatus.ResourceClaimName
			return e.mustShell("kubectl get resourceclaim " + claim + ` -o json |
jq -r '.status.devices[0].conditions[] | select(.type == "Healthy") | "\(.status) \(.reason) \(.message)"'`)
		}
		fix := e.commandIn(e.waitForText(health, "False BridgeFiltered", firewall))
		e.requireUnreachable(pods[i], neighbor)
		e.onNode(e.nodes[i], fix)
		e.waitReachable(pods[i], neighbor)
		e.waitForText(health, "True ")
	}
	e.deletePodsAndWaitForRelease(pods...)
	e.mustShell("kubectl ndev delete bridged")
}
