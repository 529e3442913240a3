// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/test/lab"
)

// Addresses on the network of examples/network-policy.yaml.
const dbAddress, appAddress, strangerAddress, lateAddress = "10.77.51.1", "10.77.51.2", "10.77.51.3", "10.77.51.4"

// TestLongPolicyOnNode runs the packet tests that need SCTP, bonds, VRFs or connection tracking for bridges.
func TestLongPolicyOnNode(t *testing.T) {
	needsLab(t)
	n := cluster.Nodes()[0]
	_, err := n.Run(t.Context(), "modprobe bonding max_bonds=0 && modprobe br_netfilter")
	require.NoError(t, err)
	defer func() {
		_, err := n.Run(t.Context(), "modprobe -r br_netfilter")
		assert.NoError(t, err)
	}()
	const tests = "TestLabStacks|TestOtherPaths|TestBridgedGuest|TestGuestFrames|TestOnePortAtBothEnds|TestRandomPolicies"
	output, status := runOnNode(t, n, "internal/kernel/firewall",
		"-test.v -test.run='"+tests+"' -seeds=6 -test.bench=Throughput -test.benchtime=600x")
	t.Log(output)
	require.Zero(t, status)
	require.Contains(t, output, "--- PASS: TestLabStacks")
	require.NotRegexp(t, "--- SKIP|the kernel has no|the kernel cannot", output)
}

// TestLongPolicy enforces the manual's example between VFs on two nodes.
func TestLongPolicy(t *testing.T) {
	e := startWithoutDriver(t)
	e.onNode(e.node, "modprobe bonding max_bonds=0")
	e.atEnd(func() {
		if e.Failed() {
			e.Log(e.mustShell("kubectl get ndpeers,resourceclaims -o yaml; kubectl get events"))
		}
		e.mustShell(`kubectl delete pods --all --timeout=2m
kubectl wait ndnc --all --for=jsonpath='{.status.allocatedDevices}'=0 --timeout=1m || true
kubectl delete ndcc,ndnc --all
kubectl delete crd multi-networkpolicies.k8s.cni.cncf.io`)
		for _, n := range e.nodes {
			e.waitDevices(n.Name(), "sriov-pool", 0)
			e.removeVFs(n)
		}
	})
	e.mustShell(`helm install network-driver ./install/helm/cilium-network-driver -n kube-system \
  --set networkDriver.enabled=true --set networkPolicy.enabled=true --set operator.replicas=1
kubectl wait --for=condition=Established --timeout=1m crd --all
kubectl label nodes --all node-role=sriov-worker
kubectl apply -f examples/deviceclasses.yaml -f examples/clusterconfig.yaml -f examples/network-policy.yaml` + rolledOut)
	e.runSteps([]step{
		{"FirstPacket", (*T).testFirstPacket}, {"Disruptions", (*T).testPolicyDisruptions},
		{"ReusedAddress", (*T).testReusedPeerAddress},
	})
}

// policyPod creates a pod on the network guarded. A pod with the role db begins by pinging an open pod from an init
// container. More than one VF makes a bond.
func (e *T) policyPod(name, role string, node *lab.Node, address string, vfs int) {
	var bond, initContainer string
	if vfs > 1 {
		bond = "bond: {mode: ActiveBackup, allowSamePF: true}"
	}
	if role == "db" {
		initContainer = fmt.Sprintf(`{name: first, image: %q, command: [sh, -c, "ping -c 1 -W 5 %s || true"]}`,
			lab.TestImage, strangerAddress)
	}
	require.NoError(e, e.Apply(e.ctx, fmt.Appendf(nil, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: %[1]s, namespace: default}
spec:
  devices:
    requests: [{name: net, exactly: {deviceClassName: sriov-pool.networkdriver.cilium.io, count: %[5]d}}]
    config:
    - opaque:
        driver: networkdriver.cilium.io
        parameters: {network: guarded, podIfName: net1, addresses: [%[4]s], %[6]s}
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: default, labels: {role: %[2]s}}
spec:
  nodeSelector: {kubernetes.io/hostname: %[3]s}
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: net, resourceClaimName: %[1]s}]
  initContainers: [%[7]s]
  containers: [{name: app, image: %[8]q, command: [sleep, "100000"], resources: {claims: [{name: net}]}}]
`, name, role, node.Name(), address, vfs, bond, initContainer, lab.TestImage)))
}

// waitOutput waits until a script in a pod, or without a pod on the test's host, prints the text.
func (e *T) waitOutput(pod, script, text string) {
	e.Helper()
	e.eventually(script, func() (out string) {
		if pod == "" {
			out, _ = e.Shell(e.ctx, repository, script, nil)
		} else {
			out, _ = e.inPod(pod, script)
		}
		if strings.Contains(out, text) {
			return ""
		}
		return fmt.Sprintf("%q lacks %q", out, text)
	})
}

// waitOpenPort waits until a pod gets an answer from a port on which nothing listens.
func (e *T) waitOpenPort(pod, address string, port int) {
	e.Helper()
	e.waitOutput(pod, fmt.Sprintf("nc -w 2 %s %d </dev/null", address, port), "refused")
}

func (e *T) waitPolicyCondition(claim, text string) {
	e.Helper()
	e.waitOutput("", "kubectl get resourceclaim "+claim+
		` -o jsonpath='{.status.devices[*].conditions[?(@.type=="PolicyEnforced")]}'`, text)
}

// echoRequests returns how many pings have reached a pod's IP stack.
func (e *T) echoRequests(pod string) string {
	return e.mustInPod(pod,
		`awk '/^Icmp:/ { if (c) print $c; for (i = 1; i <= NF; i++) if ($i == "InEchos") c = i }' /proc/net/snmp`)
}

func (e *T) requireFirstPacketDropped(pod string) {
	require.Contains(e, e.mustShell("kubectl logs -c first "+pod), "sendto: Operation not permitted")
	require.Equal(e, "0", e.echoRequests("stranger"))
}

func (e *T) testFirstPacket() {
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
	e.policyPod("app", "app", e.nodes[1], appAddress, 1)
	e.policyPod("stranger", "none", e.nodes[1], strangerAddress, 1)
	e.waitRunning("stranger")
	e.policyPod("db", "db", e.node, dbAddress, 1)
	e.waitRunning("app", "db")
	e.requireFirstPacketDropped("db")
	e.waitOpenPort("app", dbAddress, 5432)
	e.waitPolicyCondition("db", "container first has NET_RAW")
	require.Contains(e, e.mustShell("kubectl ndev policy app db 5432"), "a rule matches (default/db)")
	e.mustShell("kubectl annotate --overwrite multi-policy db " + netpolicy.ForAnnotation + "=guarded,other")
	e.waitOutput("", "kubectl get events --field-selector reason=PolicyNotEnforced", `policy for "other"`)
}

func (e *T) scaleOperator(replicas int) {
	const deployment = " deployment/cilium-network-driver-operator"
	e.mustShell(fmt.Sprint("kubectl -n kube-system scale --replicas=", replicas, deployment))
	e.waitOutput("", "echo pods=$(kubectl -n kube-system get pods -o name | grep -c operator)", fmt.Sprint("pods=", replicas))
}

// testPolicyDisruptions runs one allowed connection and a stream of forbidden packets through all disruptions.
func (e *T) testPolicyDisruptions() {
	const background = ") </dev/null >/dev/null 2>&1 &"
	e.mustInPod("db", "(sleep 900 | nc -l -p 5432 >/received"+background)
	e.waitOutput("db", "netstat -ltn", ":5432")
	e.mustInPod("app", "(for i in $(seq 900); do echo $i; sleep 1; done | nc "+dbAddress+" 5432"+background)
	e.mustInPod("stranger", "(ping -q -i 0.05 -w 900 "+dbAddress+background)
	e.waitOutput("db", "cat /received", "1")
	allowAlso := func(port int) {
		patch := fmt.Appendf(nil,
			`[{"op": "replace", "path": "/spec/ingress/0/ports", "value": [{"port": 5432}, {"port": %d}]}]`, port)
		_, err := e.Dynamic.Resource(netpolicy.Resource).Namespace(e.ns).
			Patch(e.ctx, "db", kubetypes.JSONPatchType, patch, metav1.PatchOptions{})
		require.NoError(e, err)
	}
	for port := 6001; port <= 6100; port++ {
		if allowAlso(port); port%10 == 0 {
			e.waitOpenPort("app", dbAddress, port)
		}
	}

	e.scaleOperator(0)
	agent := strings.TrimPrefix(e.agentPods()[e.node.Name()].Status.ContainerStatuses[0].ContainerID, "containerd://")
	e.onNode(e.node, "kill -9 $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/"+agent+"/init.pid)")
	allowAlso(7000)
	e.waitOpenPort("app", dbAddress, 7000)
	e.policyPod("late", "db", e.node, lateAddress, 2)
	e.policyPod("open", "none", e.nodes[1], "10.77.51.5", 1)
	e.waitRunning("late", "open")
	e.requireFirstPacketDropped("late")
	e.waitOpenPort("app", lateAddress, 5432)
	e.waitOpenPort("stranger", "10.77.51.5", 80)

	lines, err := strconv.Atoi(e.mustInPod("db", "wc -l </received"))
	require.NoError(e, err)
	e.waitOutput("db", "cat /received", fmt.Sprint("\n", lines+2, "\n"))
	require.Equal(e, "0", e.echoRequests("db"))
	drops := e.onNode(e.node, `bash -c 'exec 3<>/dev/tcp/127.0.0.1/9972 && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 &&
grep ^cilium_networkdriver_policy_dropped <&3'`)
	require.Regexp(e, `direction="ingress".*pod="db"} \d{3}`, drops)
	require.Regexp(e, `direction="egress".*pod="db"} [1-9]`, drops)
	e.Logf("one connection carried %d lines\n%s", lines, drops)
}

// testReusedPeerAddress begins while the operator is down.
func (e *T) testReusedPeerAddress() {
	e.deletePods("app")
	e.policyPod("heir", "none", e.nodes[1], appAddress, 1)
	e.waitRunning("heir")
	requireClosed := func() {
		out, _ := e.inPod("heir", "nc -w 3 "+dbAddress+" 7000 </dev/null")
		require.Contains(e, out, "timed out")
	}
	e.waitPolicyCondition("heir", netpolicy.ReasonAddressHeld)
	requireClosed()
	e.scaleOperator(1)
	e.waitOpenPort("heir", strangerAddress, 80)
	requireClosed()
	e.mustShell("kubectl label --overwrite pod heir role=app")
	e.waitOpenPort("heir", dbAddress, 7000)
}
