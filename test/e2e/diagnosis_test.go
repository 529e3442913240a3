// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

// TestDiagnosis repeats some rows of test/diagnosis with the real kubelet and with three runtimes, whose messages that
// catalogue only models. It also has the causes that need VFs or a bridge with VLANs.
func TestDiagnosis(t *testing.T) {
	e := startOnRelease(t)
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	e.runSteps([]step{{"WrongNames", (*T).createWithWrongNames}})
	e.Log(e.mustShell(`kubectl ndev create lan --macvlan mgmt0 --dhcp
kubectl ndev create storage --sriov ens1f0 --vfs 4 --vlan 100 --subnet 10.1.0.0/24 --selector kubernetes.io/hostname=node1`))
	for i, want := range []string{"4", "0"} {
		require.Equal(e, want, e.onNode(e.nodes[i], "cat "+numVFs), "only the selected node gets VFs")
	}
	e.runEach([]step{{"Waiting", (*T).diagnoseWaitingPods}, {"Bridge", (*T).createOnPlainBridge}, {"Runtimes", (*T).diagnoseRuntimes}})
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
		return problemIf(!want.MatchString(out), out)
	})
}

func (e *T) diagnoseWaitingPods() {
	e.limitPod("app", "lan: 1", "", "")
	e.limitPod("typo", "lna: 1", "", "")
	e.limitPod("five", "storage: 5", "", "")
	e.limitPod("admin", "lan: 1", "", "securityContext: {capabilities: {add: [NET_ADMIN]}}")
	e.limitPod("host", "storage: 1", "hostNetwork: true", "")
	e.waitForCause("typo", "no DeviceClass provides", `exists \(networkdriver.cilium.io/lan`)
	e.waitForCause("five", "5 devices, but the node has only 4", "lower the number to 4")
	e.waitForCause("admin", `: "container app has NET_ADMIN.*device.podCapabilities: NetAdmin`, "drop that capability")
	e.waitForCause("host", "the pod runs on the host network", "remove hostNetwork")
	e.waitForCause("app", "no DHCP server answered", "check that one serves")
	e.deletePods("typo", "five", "admin", "host")

	server, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.mustShell("kubectl annotate pod app retry=1")
	e.waitRunning("app")
	e.waitForOutput("kubectl ndev describe lan", e.leaseOf("app"))
	out := e.mustShell("kubectl ndev; kubectl ndev list; kubectl ndev describe lan")
	e.Log(out)
	assert.NotRegexp(e, ".{121}", out)
	assert.Regexp(e, `lan +macvlan +mgmt0 +- +DHCP +1 +- +2/2`, out)
	e.deletePods("app")
}

func (e *T) createOnPlainBridge() {
	const create = "kubectl ndev create tagged --bridge br9 --vlan 30 --subnet 10.2.0.0/24"
	for _, n := range e.nodes {
		e.onNode(n, "ip link add br9 up type bridge")
		defer e.onNode(n, "ip link delete br9")
	}
	out, err := e.Shell(e.ctx, repository, create, nil)
	e.Log(out)
	require.Error(e, err)
	fix := regexp.MustCompile(`on the node, run: (.*)`).FindStringSubmatch(out)
	require.NotEmpty(e, fix)

	// The agent must also notice the change on a bridge that it has published already.
	e.mustShell(create + " --wait=false")
	e.waitForOutput("kubectl ndev describe tagged", fix[0])
	for _, n := range e.nodes {
		e.onNode(n, fix[1])
	}
	e.waitForOutput("kubectl ndev describe tagged", "br9 works")
	require.Contains(e, e.mustShell(create), "is ready on 2 of 2 nodes")
	e.mustShell("kubectl ndev delete tagged")
}

// diagnoseRuntimes runs pods with crun, and with runc in a user namespace. The agent refuses a pod with gVisor.
func (e *T) diagnoseRuntimes() {
	e.addRuntimes("runc")
	for _, handler := range []string{lab.Crun, lab.CurrentRunc, lab.GVisor} {
		require.NoError(e, e.Apply(e.ctx, fmt.Appendf(nil,
			"apiVersion: node.k8s.io/v1\nkind: RuntimeClass\nmetadata: {name: %s}\nhandler: %[1]s", handler)))
	}
	e.atEnd(func() { e.mustShell("kubectl delete pods,runtimeclasses --all --timeout=3m") })
	e.limitPod("on-crun", "storage: 1", "runtimeClassName: "+lab.Crun, "")
	e.limitPod("on-runc", "storage: 1", "hostUsers: false, runtimeClassName: "+lab.CurrentRunc, "")
	e.limitPod("on-gvisor", "storage: 1", "runtimeClassName: "+lab.GVisor, "")
	e.waitRunning("on-crun", "on-runc")
	require.NotEmpty(e, e.onNode(e.node, listCrunContainers))
	require.NotContains(e, e.mustInPod("on-runc", "cat /proc/1/uid_map"), "4294967295", "the pod must have its own user namespace")
	e.waitReachable("on-runc", regexp.MustCompile(`10\.1\.0\.\d+`).FindString(e.mustInPod("on-crun", "ip -4 address")))
	e.waitForEvent("on-gvisor", "SandboxedRuntime", "runtime handler runsc", "runtimeClassName")
	e.requireNeverStarted("on-gvisor")
	e.deletePods("on-gvisor")
	e.requireVLANs(0, 0, 100, 100)

	// The pods lose their VFs while the agent is down, so only the gate hook knows why it refuses the restarted containers.
	defer e.removeAgents()()
	for _, pod := range []string{"on-crun", "on-runc"} {
		vf := pciAddr(strings.TrimSpace(e.mustShell("kubectl ndev pod " + pod + " -o 'jsonpath={.claims[0].devices[0].device}'")))
		e.bindVF(e.node, vf, "")
		e.bindVF(e.node, vf, "igbvf")
		e.kill(e.node, containerOf(e.getPod(pod)))
		e.waitForCause(pod, "container app was refused: one of its devices has left the pod", "start the node's agent")
	}
}

func (e *T) createWithWrongNames() {
	for flags, want := range map[string]string{
		"--macvlan eth9":       `node2: failed: eth9 is not an interface of the node \(candidates: .*mgmt0`,
		"--sriov eth9 --vfs 4": `node2: failed: PF eth9: the node has no interface of this name \(candidates: ens1f0, ens2f0\)`,
		"--nic eth9":           `node2: failed: no device matches: .*candidate`,
	} {
		out, err := e.Shell(e.ctx, repository, "kubectl ndev create wrong --dhcp "+flags, nil)
		e.Log(out)
		assert.Error(e, err)
		assert.Regexp(e, want, out)
		assert.Contains(e, out, "the changes were undone")
	}
	e.waitNoNetworks()
}
