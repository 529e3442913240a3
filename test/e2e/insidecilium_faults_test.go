// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"path"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/crashpoint"
)

const (
	agentHealth    = "cilium-dbg shell -- db/show health --format=json"
	operatorHealth = "cilium-operator-generic shell -- db/show health --format=json"
	// overrideFlags gives Cilium's agent on node1 other flags from its next start.
	overrideFlags = `kubectl apply -f - <<<'{"apiVersion": "cilium.io/v2", "kind": "CiliumNodeConfig",
"metadata": {"namespace": "kube-system", "name": "fault"},
"spec": {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "node1"}}, "defaults": {%s}}}'`
	hookInsideCilium = "/opt/cni/bin/cilium-network-driver-hook"
)

// faultsInsideCilium makes the driver fail in each way, and checks that Cilium goes on and that the cause is visible.
func (e *T) faultsInsideCilium() {
	withFlag := func(flag, cause string) func(*T) {
		return func(e *T) {
			e.restartCiliumAgent(flag)
			e.requireAgentFault(cause)
		}
	}
	e.runEach([]step{
		{"InvalidValue", withFlag(`"cluster-cidrs": "x"`, "is not a range")},
		{"WrongType", withFlag(`"allow-shared-rdma": "maybe"`, "allow-shared-rdma")},
		{"UnusableJournalDirectory", withFlag(`"journal-dir": "/proc/x"`, "cannot lock the journal")},
		{"UnusableKubeletDirectory", withFlag(`"kubelet-root-dir": "/proc/x"`, "create the directory of a socket")},
		{"NoNRISocket", withFlag(`"nri-socket-path": "/run/none.sock"`, "none.sock does not exist")},
		{"InitContainerAndDamagedJournal", func(e *T) {
			const entry = "/run/cilium/networkdriver/damaged.json"
			e.onNode(e.node, fmt.Sprintf("echo x >%s; mount -t tmpfs -o ro tmpfs %s", entry, hookInsideCilium))
			e.restartCiliumAgent("")
			e.waitNodeConfigSays("the gate hook is not in place", "cannot be read")
			e.requirePrimaryNetworkWorks()
			e.onNode(e.node, fmt.Sprintf("rm -f %s /run/cilium-network-driver/%s; umount -l %s",
				entry, path.Base(entry), hookInsideCilium))
		}},
		{"PanicInJob", func(e *T) {
			e.armPanic(e.ciliumAgent(), crashpoint.AgentTimer)
			e.requireAgentFault("provoked at " + string(crashpoint.AgentTimer))
		}},
		{"PanicInHandler", func(e *T) {
			e.restartCiliumAgent("")
			e.armPanic(e.ciliumAgent(), crashpoint.SandboxRun)
			e.mustShell(fmt.Sprintf(lanPod, "trigger", "node1", "", withLimit))
			e.requireAgentFault("provoked at " + string(crashpoint.SandboxRun))
			e.requireNeverStarted("trigger")
			e.restartCiliumAgent("")
			e.waitRunning("trigger")
			require.Empty(e, e.interfaceProblem("trigger", "lan"))
			e.deletePods("trigger")
		}},
		{"ForeignCRD", func(e *T) {
			const label = "kubectl label crd ciliumnetworkdrivernodeconfigs.cilium.io " + schemaLabel
			e.mustShell(label + "-")
			e.waitOutput(e.ciliumAgent, agentHealth, "ForeignCRD")
			require.Contains(e, e.mustShell("kubectl ndev list"), "the CRD of CiliumNetworkDriverNodeConfig")
			e.requirePrimaryNetworkWorks()
			e.mustShell(label + "=999.0.0")
		}},
		{"PanicInOperator", func(e *T) {
			e.armPanic(e.ciliumOperator(), crashpoint.OperatorPlan)
			e.mustShell("kubectl label node node2 changed=true")
			e.requireOperatorFault("provoked at " + string(crashpoint.OperatorPlan))
		}},
		{"InvalidValueOfOperator", func(e *T) {
			e.restartCiliumOperator(`"network-driver-services": "maybe"`)
			e.requireOperatorFault("network-driver-services")
		}},
		{"TakenPort", func(e *T) {
			for _, n := range e.nodes {
				pod := e.podObject("port-"+n.Name(), n.Name())
				pod.Spec.HostNetwork = true
				pod.Spec.Containers[0].Command = []string{"httpd", "-f", "-p", "9444"}
				e.waitRunning(e.createPod(pod).Name)
			}
			e.restartCiliumOperator(`"network-driver-services": null, "network-driver-webhook-port": "9444"`)
			e.requireOperatorFault("address already in use")
			e.restartCiliumOperator(`"network-driver-webhook-port": "9443"`)
		}},
		{"SecondAgent", func(e *T) {
			// Without a cluster to look at, as under Argo CD, the chart refuses nothing.
			e.mustShell(`helm template second "$CHART" -n kube-system --set networkDriver.enabled=true,operator.enabled=false ` +
				`--set crds.networkDriver=false | kubectl create -f - || true # Both have the same ClusterRoles.`)
			second := func() *corev1.Pod { return e.ciliumPod(agentLabels, "spec.nodeName=node1") }
			e.waitOutput(second, "cilium-dbg status", "another agent is running on this node")
			e.requireClaimWorks("first")
			e.restartCiliumAgent("")
			e.waitOutput(e.ciliumAgent, agentHealth, "another agent is running on this node")
			e.requireClaimWorks("second")
			e.requirePrimaryNetworkWorks()
			e.mustShell("kubectl delete -A -l app.kubernetes.io/instance=second --cascade=foreground daemonsets,configmaps," +
				"serviceaccounts,clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings")
			e.requireClaimWorks("first-again")
		}},
	})
}

func (e *T) restartCiliumAgent(flags string) {
	e.Helper()
	e.mustShell(fmt.Sprintf(overrideFlags, flags) + "\nkubectl -n kube-system delete pod " + e.ciliumAgent().Name)
	e.mustShell("kubectl -n kube-system wait --for=condition=Ready --timeout=5m pod " + e.ciliumAgent().Name)
}

func (e *T) restartCiliumOperator(flags string) {
	e.Helper()
	e.mustShell(fmt.Sprintf(`kubectl -n kube-system patch configmap cilium-config -p '{"data": {%s}}'
kubectl -n kube-system delete pod %s`, flags, e.ciliumOperator().Name))
	e.mustShell("kubectl -n kube-system wait --for=condition=Ready --timeout=5m pod " + e.ciliumOperator().Name)
}

func (e *T) armPanic(pod *corev1.Pod, point crashpoint.Point) {
	e.Helper()
	dir := "/proc/" + pidOf(containerOf(pod)) + "/root" + crashpoint.Dir
	e.onNode(e.Node(pod.Spec.NodeName), fmt.Sprintf("mkdir -p %s; echo %s >%[1]s/new; mv %[1]s/new %[1]s/%[3]s",
		dir, crashpoint.Panic, point))
}

func (e *T) waitNodeConfigSays(words ...string) {
	e.Helper()
	e.eventually("the NodeConfig of node1", func() string {
		conditions := fmt.Sprint(e.configStatus("node1").Conditions)
		return problemIf(!containsAll(conditions, words), conditions)
	})
}

func (e *T) requireAgentFault(cause string) {
	e.Helper()
	e.waitOutput(e.ciliumAgent, agentHealth, cause)
	e.waitNodeConfigSays(cause)
	e.requirePrimaryNetworkWorks()
	require.Zero(e, e.ciliumAgent().Status.ContainerStatuses[0].RestartCount)
}

func (e *T) requireOperatorFault(cause string) {
	e.Helper()
	e.waitOutput(e.ciliumOperator, operatorHealth, cause)
	e.requirePrimaryNetworkWorks()
	status := e.ciliumOperator().Status.ContainerStatuses[0]
	require.True(e, status.Ready && status.RestartCount == 0, status)
}
