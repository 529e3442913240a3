// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/lab"
)

// TestClusterCheck runs "kubectl ndev check" on two nodes, with a correct switch and with a port that lacks the VLAN.
func TestClusterCheck(t *testing.T) {
	e := startOnRelease(t)
	for _, n := range e.nodes {
		e.atEnd(func() { e.removeVFs(n) })
	}
	e.atEnd(func() {
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{}))
		e.mustShell("kubectl delete namespace proof --wait=false")
		e.deleteObjects()
	})
	e.mustShell("kubectl create namespace proof")
	e.mustShell("kubectl label namespace proof pod-security.kubernetes.io/enforce=restricted")
	e.publishOnBothNodes()
	e.class("vf", "sriov-pool")
	e.network("wired", `{namespaceSelector: {}, vlan: 1001, subnets: [{cidr: 10.79.0.0/24, gateway: 10.79.0.1}]}`)
	// The gateway shows which of the two ports is wrong. Only a class can give a pod its address.
	e.class("router", "sriov-pool", `{"vlan": 1001, "addresses": ["10.79.0.1/24"]}`)
	e.template("router", e.one("router"))
	before := map[*lab.Node]hostState{}
	for _, n := range e.nodes {
		e.waitVFNames(n)
		before[n] = e.hostState(n)
	}
	e.pod("router", e.nodes[0].Name(), "router")
	e.waitRunning("router")

	path := filepath.Join(t.TempDir(), "report.md")
	run := func(flags string, want ...string) (page string) {
		e.Helper()
		began := time.Now()
		out := e.mustShell("set +e; kubectl ndev check -n proof --timeout 5m --report " + path + " " + flags +
			` 2>&1 </dev/null; echo "status $?"`)
		written, err := os.ReadFile(path)
		require.NoError(e, err, out)
		e.Logf("check %s took %s:\n%s\n%s", flags, time.Since(began).Round(time.Second), out, written)
		for _, text := range want {
			assert.Contains(e, out, text)
		}
		for _, name := range []string{"node1", "node2", lab.Uplink, "sriov-pool", "wired", "proof", "10.79."} {
			assert.NotContains(e, string(written), name)
		}
		assert.Empty(e, e.mustShell("kubectl -n proof get pods,resourceclaims,ndaddr -o name"))
		return string(written)
	}
	run("", "status 0", "nodes:    2 passed, 0 failed")
	run("--devices --wiring", "status 1", "Plan:", "the plan was not confirmed", "devices:  0 passed")
	page := run("--devices --wiring --yes", "status 0", "ports: 2 passed, 0 failed", "devices:  1 passed, 0 failed")
	assert.Contains(e, page, "| 8086:10c9 | igb |")
	assert.Contains(e, page, "| vlan | proved | yes | yes |")
	assert.Contains(e, page, "| defaultPod | proved | yes | yes |")
	assert.Contains(e, page, "| maxTxRate | accepted | yes | yes |")

	require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{DroppedVLAN: 1001}))
	page = run("--wiring --yes", "status 1", "ports: 1 passed, 1 failed",
		"node2 ens1f0: VLAN 1001 reaches no other node; check the switch port")
	assert.Contains(e, page, "| Isolated |")

	e.deletePods("router")
	for _, n := range e.nodes {
		e.requireRestored(n, before[n])
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
}

// TestWiringBehindSpanningTree checks two networks in one run. The port of a physical NIC forwards only after 30
// seconds, and that of a PF drops its network's VLAN. TestClusterCheck shows that such VFs pass with a correct port.
func TestWiringBehindSpanningTree(t *testing.T) {
	e := startOnRelease(t)
	n := e.nodes[1]
	e.atEnd(func() {
		for _, pf := range []string{lab.Uplink, lab.Uplink2} {
			require.NoError(e, n.SetSwitchPort(e.ctx, pf, lab.SwitchPort{}))
		}
	})
	// The command tests the networks in the order of their names.
	e.mustShell("kubectl ndev create direct --nic " + lab.Uplink2 + " --subnet 10.78.0.0/24\n" +
		"kubectl ndev create tagged --sriov " + lab.Uplink + " --vfs 4 --vlan 1001 --subnet 10.79.0.0/24")
	require.NoError(e, n.SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{DroppedVLAN: 1001}))
	require.NoError(e, n.SetSwitchPort(e.ctx, lab.Uplink2, lab.SwitchPort{Blocking: true}))

	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	forwards := make(chan error, 1)
	go func() { forwards <- e.forwardAfterProbesStart(ctx, n, lab.Uplink2, 30*time.Second) }()
	out := e.mustShell(`set +e; kubectl ndev check --wiring --yes --timeout 5m 2>&1 </dev/null; echo "status $?"`)
	cancel()
	e.Log(out)
	require.NoError(e, <-forwards, "the port must have opened during the check")
	assert.Regexp(e, `Passed +network direct\n +ports: 2 passed, 0 failed`, out)
	assert.Regexp(e, `Failed +network tagged\n +ports: 0 passed, 2 failed`, out)
	assert.Contains(e, out, "node1 ens1f0, node2 ens1f0: VLAN 1001 does not pass between them")
	assert.Contains(e, out, "status 1")
	assert.Regexp(e, `(?s)Repeating \d+ failed paths.*Repeating \d+ failed paths`, out, "both must fail at first")
}

// forwardAfterProbesStart opens a blocked switch port. The lab's switch cannot see a NIC's link, so the delay begins
// when all nodes have a running probe pod, which is later than on a real switch.
func (e *T) forwardAfterProbesStart(ctx context.Context, n *lab.Node, pf string, delay time.Duration) error {
	probes := metav1.ListOptions{LabelSelector: "networkdriver.cilium.io/connectivity-test"}
	isStarting := func(pod corev1.Pod) bool { return pod.Status.Phase != corev1.PodRunning }
	err := wait.PollUntilContextCancel(ctx, time.Second/2, true, func(ctx context.Context) (bool, error) {
		pods, err := e.Client.CoreV1().Pods(e.ns).List(ctx, probes)
		if err != nil {
			return false, err
		}
		return len(pods.Items) == len(e.nodes) && !slices.ContainsFunc(pods.Items, isStarting), nil
	})
	if err != nil {
		return err
	}
	if !concurrency.Sleep(ctx, delay) {
		return ctx.Err()
	}
	return n.SetSwitchPort(ctx, pf, lab.SwitchPort{})
}
