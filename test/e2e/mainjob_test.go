// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// The addresses of the pods in examples/pods-network.yaml. All are in one subnet, but the outsider is in another VLAN.
const (
	serverIP   = "10.77.1.10"
	clientIP   = "10.77.1.11"
	outsiderIP = "10.77.1.30"
	// neighborIP belongs to a second pod in the outsider's VLAN.
	neighborIP = "10.77.1.31"
)

// TestMainJob runs the driver the way a user does: installed from the chart, with the chart's privileges and the
// runtime's default NRI timeout. Each step builds on the previous one.
func TestMainJob(t *testing.T) { startChart(t).runMainJob() }

func (e *T) runMainJob() {
	var idle hostState
	e.runSteps([]step{
		{"CreateVFs", func(e *T) {
			idle = e.createVFsByClusterConfig()
			// The agent's hook timeout is three quarters of the runtime's NRI timeout.
			require.Contains(e, e.mustShell("kubectl -n kube-system logs daemonset/cilium-network-driver -c cilium-agent"), "hookTimeout=1.5s",
				"the runtime must have its default NRI timeout; run this test with make test-main-job")
		}},
		{"Ping", (*T).pingOnNetwork},
		{"RefuseClaim", (*T).refuseClaim},
		{"DeleteAgent", (*T).deleteAgentPod},
		{"ForceDeleteWithoutAgent", (*T).forceDeleteWithoutAgent},

		{"Restore", func(e *T) {
			e.deletePodsAndWaitForRelease("server", "outsider", "neighbor")
			e.requireRestored(e.node, idle)
			e.mustShell("kubectl wait ndaddr --all --for=delete --timeout=1m")
		}},
		{"Uninstall", func(e *T) {
			e.uninstall()
			e.requireRestored(e.node, idle)
		}},
	})
}

// createVFsByClusterConfig returns the node's state with VFs that no pod has used.
func (e *T) createVFsByClusterConfig() hostState {
	e.mustShell("kubectl label node " + e.node.Name() + " node-role=sriov-worker; kubectl apply -f examples/clusterconfig.yaml")
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	e.mustShell("kubectl wait --for=condition=Ready --timeout=3m ndcc/sriov-workers ndnc/" + e.node.Name())
	e.waitVFNames(e.node)

	require.Equal(e, []int{0, 0, 0, 0}, e.vlans(e.node))
	return e.hostState(e.node)
}

func (e *T) pingOnNetwork() {
	e.mustShell("kubectl apply -f examples/networks.yaml -f examples/pods-network.yaml")
	e.inlineAddressPod("neighbor", fmt.Sprintf(`{"vlan": 1002, "addresses": ["%s/24"]}`, neighborIP))
	e.waitRunning("server", "client", "outsider", "neighbor")
	require.Equal(e, []int{1001, 1001, 1002, 1002}, e.vlans(e.node), "VLANs in the PF's table")
	e.requireIsolation()
	require.Contains(e, e.waitForNetworkData(e.claimOf("client").Name).Status.Devices[0].NetworkData.IPs, clientIP+"/24")
}

// inlineAddressPod creates a pod with one VF of the examples' device class.
func (e *T) inlineAddressPod(name, parameters string) {
	e.Helper()
	request := e.request("net", "")
	request.Exactly.DeviceClassName = "sriov-pool.networkdriver.cilium.io"
	e.template(name, []resourceapi.DeviceRequest{request}, config(parameters))
	e.pod(name, e.node.Name(), name)
}

// requireIsolation first shows that each pod passes traffic in its own VLAN, so that only the VLAN explains a lost ping.
func (e *T) requireIsolation() {
	e.Helper()
	e.waitReachable("client", serverIP)
	e.waitReachable("neighbor", outsiderIP)
	e.requireUnreachable("client", outsiderIP)
}

// refuseClaim requests a network that the namespace may not join. Only the agent can check that.
func (e *T) refuseClaim() {
	e.deletePods("neighbor")
	e.requireVLANs(0, 1001, 1001, 1002)
	e.eventually("the release", func() string { // A VF leaves its VLAN before it returns to the host.
		return problemIf(len(e.allocations(e.node)) != 3, "has not finished")
	})
	before := e.hostState(e.node)
	e.inlineAddressPod("refused", `{"network": "tenant-a"}`)
	e.waitForEvent("refused", "FailedPrepareDynamicResources", "tenant-a", "namespace")
	e.requireNeverStarted("refused")
	require.Empty(e, e.difference(e.node, before))
	e.deletePods("refused")
}

func (e *T) deleteAgentPod() {
	host := e.hostState(e.node)
	rows := e.allocations(e.node)
	require.Len(e, rows, 3)
	e.deleteAgent(e.node)
	e.eventually("the allocation table of the new agent", func() string { return cmp.Diff(rows, e.allocations(e.node)) })
	require.Empty(e, e.difference(e.node, host))
	// The new agent also prepares claims, here on the VF that the refused claim had.
	e.pod("neighbor", e.node.Name(), "neighbor")
	e.waitRunning("neighbor")
	e.requireIsolation()
}

// forceDeleteWithoutAgent removes a pod and its claim from the API while no agent runs. Only the node's journal then
// records what the next agent must restore.
func (e *T) forceDeleteWithoutAgent() {
	claim := e.claimOf("client").Name
	restoreAgents := e.removeAgents()
	e.mustShell("kubectl delete pod client --force --grace-period=0; kubectl wait resourceclaim/" + claim + " --for=delete --timeout=3m")
	require.Equal(e, []int{1001, 1001, 1002, 1002}, e.vlans(e.node), "no agent has released the VF yet")
	restoreAgents()
	e.requireVLANs(0, 1001, 1002, 1002)
	e.eventually("the client's address", func() string {
		addresses := e.mustShell("kubectl get ndaddr -o name")
		return problemIf(strings.Contains(addresses, clientIP), "is not released: "+addresses)
	})
	e.waitReachable("neighbor", outsiderIP)
}

// requireVLANs waits until the PF's table has these VLANs, which must be sorted.
func (e *T) requireVLANs(want ...int) {
	e.Helper()
	e.eventually("VLANs in the PF's table", func() string {
		have := e.vlans(e.node)
		return problemIf(!slices.Equal(have, want), fmt.Sprintf("are %v, want %v", have, want))
	})
}

// uninstall removes the release. It checks that Helm lists the resources that it keeps, and that nothing else remains.
func (e *T) uninstall() {
	e.mustShell("kubectl wait ndnc --all --for=jsonpath='{.status.allocatedDevices}'=0 --timeout=3m")
	out := e.mustShell("helm uninstall network-driver -n kube-system --wait --timeout=3m")
	for _, name := range []string{"ciliumnetworkdrivernodeconfigs.cilium.io", "ciliumnetworkdriverclusterconfigs.cilium.io", "ciliumnetworkdrivernetworks.cilium.io", "ciliumnetworkdriveraddresses.cilium.io"} {
		require.Contains(e, out, name, "Helm must list the CRD as kept")
	}
	// The chart creates the CiliumNode CRD only if it is missing, and later releases do not own it.
	e.mustShell("kubectl get crd ciliumnodes.cilium.io")
	e.mustShell("kubectl get ndnc/node1 ndcc/sriov-workers")
	e.waitNoSlices()
	// The gate hook stays on the node, because pods that are still running need it.
	for _, n := range e.nodes {
		require.Equal(e, "networkdriver-hook", e.onNode(n, "ls -A "+filepath.Dir(deploy.HookPath)))
	}
	left := strings.Fields(e.mustShell("kubectl -n kube-system get pods,secrets,configmaps,serviceaccounts,leases -o name"))
	left = slices.DeleteFunc(left, func(name string) bool { return !strings.Contains(name, "network-driver") })
	require.Equal(e, []string{"lease.coordination.k8s.io/cilium-network-driver-operator"}, left,
		"only the lease that the operator created may remain")
	require.Empty(e, e.mustShell("kubectl get clusterroles,clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings -l app.kubernetes.io/name=cilium-network-driver -o name"))
}

const listCrunContainers = "/usr/local/bin/crun --root /run/containerd/crun/k8s.io list --quiet"

// TestMainJobWithCrun repeats the main job on nodes whose default runtime is crun, also for the agent.
func TestMainJobWithCrun(t *testing.T) {
	e := startWithoutDriver(t)
	e.addRuntimes(lab.Crun)
	e.mustShell(installScript + "\n" + applyExampleClasses)
	require.NotEmpty(e, e.onNode(e.node, listCrunContainers))
	e.runMainJob()
}

// addRuntimes gives the nodes further runtime handlers until the test finishes.
func (e *T) addRuntimes(defaultHandler string) {
	err := e.AddRuntimes(e.ctx, defaultHandler)
	if errors.Is(err, lab.ErrNoMicromamba) {
		e.Skip(err)
	}
	require.NoError(e, err)
	e.atEnd(func() { require.NoError(e, e.RemoveRuntimes(e.ctx)) })
}
