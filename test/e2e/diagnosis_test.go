// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestDiagnosis repeats some rows of test/diagnosis with the real kubelet, crun and runc, whose messages that catalogue
// only models. It also has the causes that need VFs or a bridge with VLANs.
func TestDiagnosis(t *testing.T) {
	needsLab(t)
	on(t, cluster.Nodes()...).useCrun()
	e := startWithoutDriver(t)
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	e.mustShell(installScript)
	for _, flags := range []string{
		"lan --macvlan mgmt0 --dhcp", "storage --sriov ens1f0 --vfs 4 --vlan 100 --subnet 10.1.0.0/24",
	} {
		e.Log(e.mustShell("kubectl ndev create " + flags))
	}
	for _, independent := range []step{
		{"Waiting", (*T).diagnoseWaitingPods}, {"Bridge", (*T).createOnPlainBridge}, {"Gate", (*T).diagnoseGate},
	} {
		e.runSteps([]step{independent})
	}
	e.mustShell("kubectl delete pods --all --timeout=5m && kubectl ndev delete lan && kubectl ndev delete storage")
}

// limitPod creates a pod like that of the README, with more fields in its spec and in its container.
func (e *T) limitPod(name, limit, spec, container string) {
	e.mustShell(fmt.Sprintf(`kubectl apply -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec: {terminationGracePeriodSeconds: 1, containers: [{name: app, image: %q, command: [sleep, "1000000"],
  resources: {limits: {networkdriver.cilium.io/%s}}, %s}], %s}
END`, name, lab.TestImage, limit, container, spec))
}

func (e *T) waitForCause(pod, cause, fix string) {
	e.Helper()
	want := regexp.MustCompile(`^Pod .*\n\nCause: .*` + cause + `.*\nFix: .*` + fix)
	e.eventually("the diagnosis of "+pod, func() string {
		out := e.mustShell("kubectl ndev pod -o wide " + pod)
		if want.MatchString(out) {
			e.Log(out)
			return ""
		}
		return out
	})
}

func (e *T) diagnoseWaitingPods() {
	e.limitPod("app", "lan: 1", "", "")
	e.limitPod("typo", "lna: 1", "", "")
	e.limitPod("five", "storage: 5", "", "")
	e.limitPod("two", "storage: 2", "", "")
	e.limitPod("admin", "lan: 1", "", "securityContext: {capabilities: {add: [NET_ADMIN]}}")
	e.limitPod("host", "storage: 1", "hostNetwork: true", "")
	e.waitForCause("typo", "no DeviceClass provides", `exists \(networkdriver.cilium.io/lan`)
	e.waitForCause("five", "5 devices, but the node has only 4", "lower the number to 1")
	e.waitForCause("two", "same interface name", "a limit of 1")
	e.waitForCause("admin", ": container app has NET_ADMIN", "podCapabilities")
	e.waitForCause("host", "the pod runs on the host network", "remove hostNetwork")
	e.waitForCause("app", "no DHCP server answered", "check that one serves")
	e.deletePods("typo", "five", "two", "admin", "host")

	server, err := cluster.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell("kubectl annotate pod app retry=1")
	e.waitRunning("app")
	e.waitForOutput("kubectl ndev describe lan", e.leaseOf("app"))
	out := e.mustShell("kubectl ndev; kubectl ndev list; kubectl ndev describe lan")
	e.Log(out)
	assert.NotRegexp(e, ".{121}", out)
	assert.Regexp(e, `lan +macvlan +mgmt0 +- +DHCP +1 +- +1/1`, out)
	e.deletePods("app")
}

func (e *T) createOnPlainBridge() {
	const create = "kubectl ndev create tagged --bridge br9 --vlan 30 --subnet 10.2.0.0/24"
	e.onNode(e.node, "ip link add br9 up type bridge")
	defer e.onNode(e.node, "ip link delete br9")
	out, err := e.Shell(e.ctx, repository, create, nil)
	e.Log(out)
	require.Error(e, err)
	fix := regexp.MustCompile(`on the node, run: (.*)`).FindStringSubmatch(out)
	require.NotEmpty(e, fix)

	// The agent must also notice the change on a bridge that it has published already.
	e.mustShell(create + " --wait=false")
	e.waitForOutput("kubectl ndev describe tagged", fix[0])
	e.onNode(e.node, fix[1])
	e.waitForOutput("kubectl ndev describe tagged", "br9 works")
	require.Contains(e, e.mustShell(create), "is ready on 1 of 1 nodes")
	e.mustShell("kubectl ndev delete tagged")
}

// diagnoseGate takes VFs from their pods while the agent is down, so that only the gate hook knows why it refuses the
// restarted containers.
func (e *T) diagnoseGate() {
	e.mustShell(fmt.Sprintf(`echo '{"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "runc"},
"handler": %q}' | kubectl apply -f -`, lab.CurrentRunc))
	e.limitPod("on-crun", "storage: 1", "", "")
	e.limitPod("on-runc", "storage: 1", "runtimeClassName: runc", "")
	e.waitRunning("on-crun", "on-runc")
	e.removeAgents()
	defer e.mustShell(installScript)
	for _, pod := range []string{"on-crun", "on-runc"} {
		vf := pciAddr(strings.TrimSpace(e.mustShell("kubectl ndev pod " + pod + " -o 'jsonpath={.claims[0].devices[0].device}'")))
		e.bindVF(e.node, vf, "")
		e.bindVF(e.node, vf, "igbvf")
		container := e.mustShell("kubectl get pod " + pod + " -o 'jsonpath={.status.containerStatuses[0].containerID}'")
		_, id, _ := strings.Cut(strings.TrimSpace(container), "://")
		e.onNode(e.node, "kill -KILL $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/"+id+"/init.pid)")
		e.waitForCause(pod, "container app was refused: one of its devices has left the pod", "start the node's agent")
	}
}
