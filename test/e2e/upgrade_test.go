// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// releasedEnv names the directory with the last release's source, in which "make images" has built images with the tag
// "released". "make test-upgrade" sets it.
const releasedEnv = "NETWORKDRIVER_RELEASED"

// pingTarget is the address of a pod in VLAN 1001 on the second node. pinger runs in a pod on the first node: it
// waits for the first reply, and then pings five times a second.
const pingTarget, pinger = "192.0.2.1", `ip address add 192.0.2.2/24 dev sriov0
until ping -c 1 -W 1 192.0.2.1 >/dev/null; do :; done; exec ping -i 0.2 192.0.2.1`

// repliesThroughEth0 succeeds if a pod answers the DHCP server's subnet through eth0 from the address of eth0.
const repliesThroughEth0 = `set -- $(ip -4 -brief address show eth0) && ip route get ` + lab.DHCPServerAddress +
	` from ${3%/*} | grep -q "dev eth0"`

const (
	helmUpgrade = "helm upgrade network-driver ./install/helm/cilium-network-driver -n kube-system " +
		"--reset-then-reuse-values --set image.tag="
	helmRollback = "helm rollback network-driver 1 -n kube-system"
)

func startWithLastRelease(t *testing.T) *T {
	released := os.Getenv(releasedEnv)
	if released == "" {
		t.Skip(releasedEnv + " is not set; run this test with make test-upgrade")
	}
	e := startWithoutDriver(t)
	require.NoError(e, e.ImportImages(e.ctx, filepath.Join(released, "_out", "images")))
	e.mustShell("helm install network-driver " + filepath.Join(released, "install/helm/cilium-network-driver") +
		" -n kube-system --set networkDriver.enabled=true --set image.tag=released" + rolledOut)
	return e
}

// TestUpgradeOfMacvlan gives a new sandbox to a pod whose macvlan the other version has prepared, in both directions.
// The last release creates each macvlan on the host, whereas this version creates most of them in their pod.
func TestUpgradeOfMacvlan(t *testing.T) {
	e := startWithLastRelease(t)
	n := e.nodes[0]
	e.mustShell("kubectl ndev create tagged --macvlan " + lab.Uplink + " --vlan 1001 --subnet 192.0.2.0/24")
	requireTraffic := func() {
		e.waitReachable("new", regexp.MustCompile(`192\.0\.2\.\d+`).FindString(e.mustInPod("old", "ip -4 address show tagged")))
	}
	e.customPod("old", n.Name(), "tagged", withRestarts)
	e.waitRunning("old")

	e.mustShell(helmUpgrade + rolledOut)
	e.replaceSandbox("old")
	for _, pod := range []string{"first", "new"} { // An agent creates its first macvlan on the host.
		e.customPod(pod, n.Name(), "tagged", withRestarts)
		e.waitRunning(pod)
	}
	require.Contains(e, e.onNode(n, "cat /run/cilium/networkdriver/*.json"), fmt.Sprint(`"ifIndex":`, math.MaxInt32),
		"no macvlan was created in its pod")
	requireTraffic()

	e.mustShell(helmRollback + rolledOut)
	requireTraffic()
	e.replaceSandbox("new")
	requireTraffic()
	e.deletePodsAndWaitForRelease("old", "first", "new")
	require.Empty(e, e.onNode(n, "ip -o link show type macvlan; ip -o link show type vlan"))
	e.mustShell("kubectl ndev delete tagged")
}

// replaceSandbox kills a pod's sandbox, and waits until the pod runs in another one with its device.
func (e *T) replaceSandbox(pod string) {
	e.Helper()
	n := e.podNode(pod)
	current := func() *corev1.Pod {
		now, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, pod, metav1.GetOptions{})
		require.NoError(e, err)
		return now
	}
	uid := string(current().UID)
	sandbox := func() string {
		for _, row := range e.podAgentAllocations(n) {
			if row.PodUID == uid && row.Attachment != nil {
				return row.Attachment.SandboxID
			}
		}
		return ""
	}
	var old string
	e.eventually("the sandbox of "+pod, func() string {
		if old = sandbox(); old == "" {
			return "the agent knows none"
		}
		return ""
	})
	e.onNode(n, "ctr -n k8s.io tasks kill -s SIGKILL "+old)
	e.eventually("another sandbox of "+pod, func() string {
		if id := sandbox(); id == "" || id == old || current().Status.ContainerStatuses[0].RestartCount == 0 {
			return "its device is in sandbox " + id
		}
		return ""
	})
	e.waitRunning(pod)
}

// TestUpgrade uses Helm to upgrade from the last release to this source tree and to roll back, while pods use VFs in
// VLANs and bonds with leases. No ping or lease may be lost, and each agent version must recover and release the
// devices that the other prepared.
func TestUpgrade(t *testing.T) {
	e := startWithLastRelease(t)
	e.publishOnBothNodes()
	e.mustShell("kubectl apply -f examples/deviceclasses.yaml -f examples/claimtemplates.yaml")
	idle := e.networks()
	first, second := e.nodes[0], e.nodes[1]
	e.vlanPod("pinged", second, 1001, "ip address add "+pingTarget+"/24 dev sriov0; exec sleep 1000000")
	e.vlanPod("pinger", first, 1001, pinger)
	e.vlanPod("old", first, 1002, "exec sleep 1000000")
	server, err := cluster.StartDHCPServer(t.TempDir(), "--no-ping", "--dhcp-option=option:T1,15")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.applyOpeningExample("bonds.md", "fixedMAC: true", "allowSamePF: true", "distinctAttribute", "matchAttribute")
	e.startBondedPod("old-bond", first)
	e.waitRunning("pinged", "pinger", "old")
	e.waitForPingReply()

	e.replaceAgents(helmUpgrade)
	e.waitForJournalBackups()
	e.deletePods("old") // The new agent releases a device that the old agent prepared.
	e.vlanPod("new", second, 1002, "exec sleep 1000000")
	e.waitRunning("new")
	e.startBondedPod("new-bond", second)
	e.waitForRenewals(server, "old-bond")
	e.waitInPod("old-bond", repliesThroughEth0)
	discoveries := strings.Count(server.Log(), "DHCPDISCOVER")

	e.replaceAgents(helmRollback)
	e.deletePods("new")
	e.vlanPod("again", first, 1002, "exec sleep 1000000")
	e.waitRunning("again")
	e.waitForRenewals(server, "old-bond", "new-bond")
	e.mustInPod("new-bond", repliesThroughEth0)

	// The old agents changed only the journal, so the new agents must replace their outdated backups.
	e.replaceAgents(helmUpgrade)
	e.waitForJournalBackups()

	e.requireNoPingLost()
	require.Equal(e, discoveries, strings.Count(server.Log(), "DHCPDISCOVER"), "a pod has lost its lease")
	require.NotContains(e, server.Log(), "DHCPNAK")
	e.deletePodsAndWaitForRelease("pinged", "pinger", "again", "old-bond", "new-bond")
	for _, n := range e.nodes {
		e.requireRestored(n, idle[n.Name()])
		require.Empty(e, e.agentTables(n))
	}
}

func (e *T) startBondedPod(name string, n *lab.Node) {
	e.Helper()
	e.onNode(n, "modprobe bonding max_bonds=0")
	e.customPod(name, n.Name(), "bonded", withRestarts)
	e.waitRunning(name)
}

// waitForRenewals waits until the present agents have renewed the leases of the pods' bonds.
func (e *T) waitForRenewals(server *lab.Server, pods ...string) {
	e.Helper()
	before := len(server.Log())
	for _, pod := range pods {
		address := regexp.MustCompile(`10\.77\.9\.\d+`).FindString(e.mustInPod(pod, "ip -4 address show bond0"))
		e.eventually("renewal for "+pod, func() string {
			if log := server.Log()[before:]; !strings.Contains(log, "DHCPACK(br-uplink) "+address+" ") {
				return "the log is: " + log
			}
			return ""
		})
		e.waitReachable(pod, lab.DHCPServerAddress)
	}
}

// replaceAgents runs a Helm command that replaces the agents. It checks that the new agents have the same allocation
// table and journal as the old ones, and that no link on the nodes has changed.
func (e *T) replaceAgents(command string) {
	e.Helper()
	agents, links := e.agentPods(), e.networks()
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
	e.waitForPingReply()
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

// leaseTimes matches what a renewal changes.
var leaseTimes = regexp.MustCompile(`"(renew|rebind|expires)":"[^"]*"`)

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
		encoded, err := json.Marshal(rows)
		require.NoError(e, err)
		rows = nil
		require.NoError(e, json.Unmarshal(leaseTimes.ReplaceAll(encoded, []byte(`"$1":""`)), &rows))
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
	e.mustShell(fmt.Sprintf(`kubectl apply -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: net, resourceClaimTemplateName: sriov-vlan%d}]
  containers:
  - name: app
    image: %s
    imagePullPolicy: IfNotPresent
    command: [sh, -c, %q]
    securityContext: {capabilities: {add: [NET_ADMIN]}}
    resources: {claims: [{name: net}]}
END`, name, n.Name(), vlan, lab.TestImage, script))
}

var sequence = regexp.MustCompile(`seq=(\d+) `)

// pingReplies returns the sequence numbers of the replies that the pod "pinger" has received.
func (e *T) pingReplies() []string {
	e.Helper()
	var numbers []string
	for _, m := range sequence.FindAllStringSubmatch(e.mustShell("kubectl logs pinger"), -1) {
		numbers = append(numbers, m[1])
	}
	return numbers
}

// waitForPingReply waits until the pod "pinger" has received one more reply.
func (e *T) waitForPingReply() {
	e.Helper()
	before := len(e.pingReplies())
	e.eventually("ping replies", func() string {
		if len(e.pingReplies()) > before {
			return ""
		}
		return fmt.Sprintf("none after the first %d", before)
	})
}

// requireNoPingLost checks that every ping up to the last reply was answered exactly once and in order.
func (e *T) requireNoPingLost() {
	e.Helper()
	e.waitForPingReply() // Include the pings up to this moment.
	numbers := e.pingReplies()
	want := make([]string, len(numbers))
	for i := range want {
		want[i] = fmt.Sprint(i)
	}
	require.Equal(e, strings.Join(want, " "), strings.Join(numbers, " "))
	e.Logf("%d pings, none lost", len(numbers))
}
