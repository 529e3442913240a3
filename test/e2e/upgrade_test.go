// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// lastRelease has the last release's source, in which "make released" builds images with the tag "released".
const lastRelease = "_out/released"

// pingTarget is the address of a pod in VLAN 1001 on the second node. pinger runs in a pod on the first node: it
// waits for the first reply, and then pings five times a second.
const pingTarget, pinger = "192.0.2.1", `ip address add 192.0.2.2/24 dev sriov0
until ping -c 1 -W 1 192.0.2.1 >/dev/null; do :; done; exec ping -i 0.2 192.0.2.1`

// pinging returns the command of a container that does the same from the address that its network has given it.
func pinging(target string) []string {
	const script = "until ping -c 1 -W 1 %s >/dev/null; do :; done; exec ping -i 0.2 %[1]s"
	return []string{"sh", "-c", fmt.Sprintf(script, target)}
}

// These commands print the lease files of the last release, and the uplinks that the agent remembers for its bridges.
const (
	listLeaseFiles = "find /run/cilium/networkdriver /run/cilium-network-driver -maxdepth 1 -name '*.lease'"
	readUplinks    = "find /run/cilium/networkdriver/uplinks -type f -exec cat {} +"
)

// lastPlugin is the kubectl plugin of the last release.
const lastPlugin = lastRelease + "/_out/images/linux-amd64/kubectl-ndev"

// repliesThroughEth0 succeeds if a pod answers the DHCP server's subnet through eth0 from the address of eth0.
const repliesThroughEth0 = `set -- $(ip -4 -brief address show eth0) && ip route get ` + lab.DHCPServerAddress +
	` from ${3%/*} | grep -q "dev eth0"`

const readMetadata = "find /var/run/kubernetes.io/dra-device-attributes -type f -exec cat {} +"

const (
	helmUpgrade = "helm upgrade network-driver ./install/helm/cilium-network-driver -n kube-system " +
		"--reset-then-reuse-values --set image.tag="
	helmRollback = "helm rollback network-driver 1 -n kube-system"
)

// startMacvlanPods starts two pods, because an agent creates its first macvlan on the host and later ones in their pod.
func (e *T) startMacvlanPods(first, second string) {
	createdInPod := func() int {
		return strings.Count(e.onNode(e.nodes[1], "cat /run/cilium/networkdriver/*.json"), fmt.Sprint(`"ifIndex":`, math.MaxInt32))
	}
	before := 0
	for _, pod := range []string{first, second} {
		before = createdInPod()
		e.customPod(pod, e.nodes[1].Name(), "tagged", withRestarts)
		e.waitRunning(pod)
	}
	require.Greater(e, createdInPod(), before, "the macvlan was not created in its pod")
}

// replaceMacvlanSandbox gives a new sandbox to a pod whose macvlan the other version has prepared.
func (e *T) replaceMacvlanSandbox(pod, peer string) {
	address := regexp.MustCompile(`198\.51\.100\.\d+`).FindString(e.mustInPod(peer, "ip -4 address show tagged"))
	e.waitReachable(pod, address)
	e.replaceSandbox(pod)
	e.waitReachable(pod, address)
}

// TestUpgrade uses Helm to upgrade from the last release to this source tree, while pods use VFs in VLANs, a bond with
// a lease, macvlans and a bridge port. No ping or lease may be lost. It then rolls back without the pod that has the
// lease, as the changelog demands. Each agent version must recover and release the devices that the other prepared. The
// upgraded release stays for the other tests of the chart.
func TestUpgrade(t *testing.T) {
	e := startWithoutDriver(t)
	e.mustShell("make released")
	e.importImages(filepath.Join(repository, lastRelease, "_out", "images"))
	e.atEnd(func() {
		if e.Failed() { // Later tests must not use the last release.
			e.deleteObjects()
			e.removeRelease()
		}
	})
	e.mustShell("helm install network-driver " + filepath.Join(lastRelease, chartDir) + commonValues +
		" --set image.tag=released,operator.replicas=2" + rolledOut)
	e.publishExamplesOf(lastRelease)
	e.mustShell(lastPlugin + " create tagged --macvlan " + lab.Virtio +
		" --vlan 1003 --subnet 198.51.100.0/24 --selector node-role=sriov-worker --allow-infrastructure " +
		"--bandwidth egress=100M")
	e.mustShell(applyExampleClasses)
	first, second := e.nodes[0], e.nodes[1]
	e.createBridgedNetwork(second)
	idle := e.networks()
	e.customPod("bridged", second.Name(), "bridged", func(pod *corev1.Pod) {
		app := &pod.Spec.Containers[0]
		app.SecurityContext = nil
		app.Command = pinging(bridgeAddress)
	})
	e.vlanPod("pinged", second, 1001, "ip address add "+pingTarget+"/24 dev sriov0; exec sleep 1000000")
	e.vlanPod("pinger", first, 1001, pinger)
	e.vlanPod("old", first, 1002, "exec sleep 1000000")
	// An agent can be down for two minutes on a busy machine, which is the server's usual lease time.
	server, err := e.StartDHCPServer(t.TempDir(), "--no-ping", "--dhcp-option=option:T1,15", "--dhcp-host=*:*:*:*:*:*,10m")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.applyBondedNetwork("fixedMAC: true", "allowSamePF: true", "distinctAttribute", "matchAttribute")
	e.onNode(first, "modprobe bonding max_bonds=0")
	e.customPod("leased", first.Name(), "bonded", func(pod *corev1.Pod) {
		withRestarts(pod)
		pod.Spec.Containers[0].Command = pinging(lab.DHCPServerAddress)
	})
	e.waitRunning("leased")
	e.startMacvlanPods("old-host", "old-macvlan")
	// These two pods have rules against forged frames, and a bandwidth limit.
	e.dhcpServerPod("dnsmasq", second, "tagged", "198.51.100.200,198.51.100.249")
	e.customPod("filtered", second.Name(), "tagged", func(pod *corev1.Pod) {
		app := &pod.Spec.Containers[0]
		app.SecurityContext = nil
		app.Command = []string{"ping", "-i", "0.2", e.addressOn("dnsmasq", "tagged")}
	})
	e.waitRunning("pinged", "pinger", "old", "filtered", "bridged")
	for _, pod := range []string{"pinger", "leased", "bridged"} {
		e.waitForPingReply(pod)
	}
	leasedAddress := e.addressOn("leased", "bond0")
	discoveries := strings.Count(server.Log(), "DHCPDISCOVER")
	require.NotEmpty(e, e.onNode(first, listLeaseFiles))
	metadata := e.mustInPod("pinger", readMetadata)
	require.Contains(e, metadata, "sriov0")
	volume := e.stageVolume(first, "upgrade")

	e.replaceAgents(helmUpgrade)
	require.Empty(e, e.unstage(volume), "the new agent holds another pod's volume")
	require.Equal(e, metadata, e.mustInPod("pinger", readMetadata))
	e.waitForJournalBackups()
	require.Empty(e, e.onNode(first, listLeaseFiles), "the new agent has not migrated the lease")
	require.Contains(e, e.onNode(second, readUplinks), bridgeUplink)
	e.waitForLease("filtered", "tagged")
	e.deletePods("old") // The new agent releases a device that the old agent prepared.
	e.vlanPod("new", second, 1002, "exec sleep 1000000")
	e.waitRunning("new")
	e.replaceMacvlanSandbox("old-macvlan", "old-host")

	logged := len(server.Log()) // Only the new agent can cause the later lines.
	e.startMacvlanPods("new-host", "new-macvlan")
	e.waitForText(func() string { return server.Log()[logged:] }, "DHCPACK(br-uplink) "+leasedAddress+" ")
	e.waitInPod("leased", repliesThroughEth0)
	require.Equal(e, leasedAddress, e.addressOn("leased", "bond0"))
	require.Equal(e, discoveries, strings.Count(server.Log(), "DHCPDISCOVER"), "the pod has lost its lease")
	require.NotContains(e, server.Log(), "DHCPNAK")
	e.requireNoPingLost("leased")
	e.requireNoPingLost("bridged")
	e.deletePodsAndWaitForTheirDevices("leased", "bridged")
	require.Empty(e, e.onNode(second, readUplinks), "a bridge without pods may become a private one")
	require.Contains(e, e.onNode(second, "ip link show "+bridgeUplink), "master br0")

	e.replaceAgents(helmRollback)
	e.deletePods("new")
	e.vlanPod("again", first, 1002, "exec sleep 1000000")
	e.replaceMacvlanSandbox("new-macvlan", "old-macvlan")
	e.waitRunning("again")

	e.replaceAgents(helmUpgrade + ",operator.replicas=1")
	e.waitForJournalBackups()
	e.requireNoPingLost("pinger")
	e.requireNoPingLost("filtered")
	e.waitForLease("filtered", "tagged")
	e.deletePodsAndWaitForRelease("pinged", "pinger", "again",
		"old-host", "old-macvlan", "new-host", "new-macvlan", "dnsmasq", "filtered")
	for _, n := range e.nodes {
		e.requireRestored(n, idle[n.Name()])
		require.Empty(e, e.agentTables(n))
	}
	e.mustShell("kubectl ndev delete tagged")
	e.mustShell("kubectl ndev delete bridged")
}

// The address and the uplink of the bridge br0.
const bridgeAddress, bridgeUplink = "203.0.113.1", "up0"

// createBridgedNetwork creates br0 on the node that has the label node-role, and the network "bridged" with the last
// release's plugin. The uplink is a dummy, because the node's NICs are in use.
func (e *T) createBridgedNetwork(n *lab.Node) {
	e.Helper()
	e.onNode(n, fmt.Sprintf(`ip link add br0 up address 02:00:00:00:00:b0 type bridge && ip address add %s/24 dev br0 &&
ip link add name %[2]s type dummy && ip link set dev %[2]s up master br0`, bridgeAddress, bridgeUplink))
	e.atEnd(func() { e.onNode(n, "ip link delete dev "+bridgeUplink+" && ip link delete br0") })
	e.mustShell(lastPlugin + " create bridged --bridge br0 --subnet 203.0.113.0/24 --range 203.0.113.10-203.0.113.20" +
		" --selector node-role=sriov-worker")
}

// deletePodsAndWaitForTheirDevices deletes pods, and waits until no agent has a row or a journal entry for them.
func (e *T) deletePodsAndWaitForTheirDevices(pods ...string) {
	e.Helper()
	deleted := map[string]bool{}
	for _, pod := range pods {
		deleted[string(e.getPod(pod).UID)] = true
	}
	e.deletePods(pods...)
	for _, n := range e.nodes {
		e.eventually("the release on "+n.Name(), func() string {
			for _, row := range e.agentTables(n) {
				if deleted[row.Pod] {
					return fmt.Sprintf("%+v is left", row)
				}
			}
			return ""
		})
	}
}

// replaceAgents runs a Helm command that replaces the agents. It checks that the new agents have the same allocation
// table and journal as the old ones, and that no link on the nodes has changed.
func (e *T) replaceAgents(command string) {
	e.Helper()
	agents := e.agentPods()
	links := e.networks()
	was := map[string][]nodestate.Row{}
	for _, n := range e.nodes {
		was[n.Name()] = e.agentTables(n)
		require.NotEmpty(e, was[n.Name()])
	}
	e.mustShell(command + rolledOut)
	for _, n := range e.nodes {
		agent := e.agentPods()[n.Name()]
		require.NotEqual(e, agents[n.Name()].Spec.Containers[0].Image, agent.Spec.Containers[0].Image)
		require.Zero(e, agent.Status.ContainerStatuses[0].RestartCount)
		e.eventually("tables of the agent on "+n.Name(), func() string { return cmp.Diff(was[n.Name()], e.agentTables(n)) })
	}
	require.Empty(e, cmp.Diff(links, e.networks()))
	e.waitForPingReply("pinger")
}

// waitForJournalBackups waits until each node's backup has the same entries as its journal.
func (e *T) waitForJournalBackups() {
	e.Helper()
	for _, n := range e.nodes {
		entries := func(dir string) string {
			return e.onNode(n, "cd "+dir+" && find . -maxdepth 1 -name '*.json' -exec sha256sum {} + | sort")
		}
		e.eventually("the journal's backup on "+n.Name(), func() string {
			return cmp.Diff(entries("/run/cilium/networkdriver"), entries("/run/cilium-network-driver"))
		})
	}
}

// agentTables returns the rows of the allocation table and the journal table of a node's agent.
func (e *T) agentTables(n *lab.Node) []nodestate.Row {
	e.Helper()
	reader := nodestate.Reader{Client: e.Client, Node: n, Driver: driverName, Socket: func(context.Context) (string, error) {
		return deploy.AgentSocket(e.agentPods()[n.Name()].UID), nil
	}}
	var all []nodestate.Row
	for _, table := range []string{"networkdriver-dra-allocations", "networkdriver-journal"} {
		rows, err := reader.Table(e.ctx, table)
		require.NoError(e, err)
		all = append(all, rows...)
	}
	return all
}

func (e *T) networks() map[string]hostState {
	e.Helper()
	all := map[string]hostState{}
	for _, n := range e.nodes {
		all[n.Name()] = e.hostState(n)
	}
	return all
}

// vlanPod creates a pod that has a VF in a VLAN and runs a script.
func (e *T) vlanPod(name string, n *lab.Node, vlan int, script string) {
	e.Helper()
	e.customPod(name, n.Name(), fmt.Sprint("sriov-vlan", vlan), func(pod *corev1.Pod) {
		withNetAdmin(pod)
		pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1)
		pod.Spec.Containers[0].Command = []string{"sh", "-c", script}
	})
}

var sequence = regexp.MustCompile(`seq=(\d+) `)

// pingReplies returns the sequence numbers of the replies that a pod has received.
func (e *T) pingReplies(pod string) []string {
	e.Helper()
	var numbers []string
	for _, m := range sequence.FindAllStringSubmatch(e.mustShell("kubectl logs "+pod), -1) {
		numbers = append(numbers, m[1])
	}
	return numbers
}

// waitForPingReply waits until a pod has received one more reply.
func (e *T) waitForPingReply(pod string) {
	e.Helper()
	before := len(e.pingReplies(pod))
	e.eventually("ping replies of "+pod, func() string {
		if len(e.pingReplies(pod)) > before {
			return ""
		}
		return fmt.Sprintf("none after the first %d", before)
	})
}

// requireNoPingLost checks that every ping up to the last reply was answered exactly once and in order.
func (e *T) requireNoPingLost(pod string) {
	e.Helper()
	e.waitForPingReply(pod) // Include the pings up to this moment.
	numbers := e.pingReplies(pod)
	want := make([]string, len(numbers))
	for i := range want {
		want[i] = fmt.Sprint(i)
	}
	require.Equal(e, strings.Join(want, " "), strings.Join(numbers, " "))
	e.Logf("%d pings, none lost", len(numbers))
}
