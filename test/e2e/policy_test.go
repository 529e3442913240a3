// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/test/lab"
)

// Addresses on the network of examples/network-policy.yaml.
const dbAddress, appAddress, strangerAddress, lateAddress = "10.77.51.1", "10.77.51.2", "10.77.51.3", "10.77.51.4"

// TestPolicy enforces the manual's example between VFs on two nodes.
func TestPolicy(t *testing.T) {
	e := startOnRelease(t, "networkPolicy.enabled=true", "namesInMetrics=true")
	e.onNode(e.node, "modprobe bonding max_bonds=0")
	e.atEnd(func() {
		if e.Failed() {
			e.Log(e.mustShell("kubectl get ndpeers,resourceclaims -o yaml; kubectl get events"))
		}
		e.scaleOperator(1)
	})
	e.mustShell(`kubectl label nodes --all node-role=sriov-worker
kubectl apply -f examples/deviceclasses.yaml -f examples/clusterconfig.yaml -f examples/network-policy.yaml`)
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

// waitOpenPort waits until a pod gets an answer from a port on which nothing listens.
func (e *T) waitOpenPort(pod, address string, port int) {
	e.Helper()
	e.waitForOutputOf(pod, fmt.Sprintf("nc -w 2 %s %d </dev/null", address, port), "refused")
}

func (e *T) waitPolicyCondition(claim, text string) {
	e.Helper()
	e.waitForOutput("kubectl get resourceclaim "+claim+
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
	e.waitForOutput("kubectl get events --field-selector reason=PolicyNotEnforced", `policy for "other"`)
}

func (e *T) scaleOperator(replicas int) {
	const deployment = " deployment/cilium-network-driver-operator"
	e.mustShell(fmt.Sprint("kubectl -n kube-system scale --replicas=", replicas, deployment))
	e.waitForOutput("echo pods=$(kubectl -n kube-system get pods -o name | grep -c operator)", fmt.Sprint("pods=", replicas))
	e.mustShell("kubectl -n kube-system rollout status --timeout=5m" + deployment)
}

// testPolicyDisruptions runs one allowed connection and a stream of forbidden packets through all disruptions.
func (e *T) testPolicyDisruptions() {
	const background = ") </dev/null >/dev/null 2>&1 &"
	e.mustInPod("db", "(sleep 900 | nc -l -p 5432 >/received"+background)
	e.waitForOutputOf("db", "netstat -ltn", ":5432")
	e.mustInPod("app", "(for i in $(seq 900); do echo $i; sleep 1; done | nc "+dbAddress+" 5432"+background)
	e.mustInPod("stranger", "ping -q -i 0.05 -w 900 "+dbAddress+" </dev/null >/dev/null 2>&1 & echo $! >/tmp/ping")
	defer e.mustInPod("stranger", "kill $(cat /tmp/ping)") // The stream keeps both emulated nodes busy.
	e.waitForOutputOf("db", "cat /received", "1")
	allowAlso := func(port int) {
		patch := fmt.Appendf(nil,
			`[{"op": "replace", "path": "/spec/ingress/0/ports", "value": [{"port": 5432}, {"port": %d}]}]`, port)
		_, err := e.Dynamic.Resource(netpolicy.Resource).Namespace(e.ns).
			Patch(e.ctx, "db", kubetypes.JSONPatchType, patch, metav1.PatchOptions{})
		require.NoError(e, err)
	}
	for port := 6001; port <= 6100; port++ {
		allowAlso(port)
		if port%10 == 0 {
			e.waitOpenPort("app", dbAddress, port)
		}
	}

	e.scaleOperator(0)
	e.kill(e.node, containerOf(e.agentPods()[e.node.Name()]))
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
	e.waitForOutputOf("db", "cat /received", fmt.Sprint("\n", lines+2, "\n"))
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

const policyFiles = "test/e2e/testdata/policy/"

// TestPolicyCases covers the ways in which a selected pod could stay open, on a bridge of one node. Each denial follows
// a control without the policy.
func TestPolicyCases(t *testing.T) {
	e := chartOnNamespaces(t, 1, "networkPolicy.enabled=true", "multusAnnotations.enabled=true",
		"multusAnnotations.nads.namespaceSelector=nads=live", "multusAnnotations.nads.installCRD=true")
	e.mustShell("kubectl label namespace default nads=live; kubectl apply -f " + policyFiles + "live.yaml")
	e.startCasePods("lan", "own", "strict", "late")
	e.casePod("live", "k8s.v1.cni.cncf.io/networks: live", "")
	e.waitRunning("live")
	for _, s := range []step{
		{"EqualNames", (*T).testEqualPolicyNames},
		{"JoinedBeforePolicy", (*T).testJoinedBeforePolicy}, {"LiveDefinition", (*T).testPolicyForLiveDefinition},
		{"DefinitionWithNetworkName", (*T).testDefinitionWithNetworkName},
	} {
		e.runSteps([]step{s})
		e.mustShell("kubectl delete multi-policy --all")
	}
}

// startCasePods starts a pod on each of these networks of cluster.yaml, with the network's name.
func (e *T) startCasePods(networks ...string) {
	e.mustShell("kubectl apply -f " + policyFiles + "cluster.yaml")
	e.waitDevices(e.node.Name(), "bridged", 1)
	for _, name := range networks {
		require.NoError(e, e.Apply(e.ctx, fmt.Appendf(nil, `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %[1]s, namespace: default}
spec:
  spec:
    devices:
      requests: [{name: net, exactly: {deviceClassName: bridged.networkdriver.cilium.io}}]
      config: [{opaque: {driver: networkdriver.cilium.io, parameters: {network: %[1]s, podIfName: net1}}}]
`, name)))
		e.casePod(name, "", "resourceClaims: [{name: net, resourceClaimTemplateName: "+name+"}]")
	}
	e.waitRunning(networks...)
}

// The only address of each network of the test. The pod lan is on the network lan, and so on.
const lanAddress, ownAddress, strictAddress, lateNetworkAddress, liveAddress = "10.77.52.1", "10.77.52.2", "10.77.52.3",
	"10.77.52.4", "10.77.52.5"

// casePod creates an unprivileged pod, as soon as the webhook admits it.
func (e *T) casePod(name, annotations, claims string) {
	e.retryShell(fmt.Sprintf(`kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {pod: %[1]s}, annotations: {%[2]s}}
spec:
  nodeSelector: {kubernetes.io/hostname: %[3]s}
  terminationGracePeriodSeconds: 1
  containers: [{name: app, image: %[4]q, command: [sleep, "100000"], securityContext: {capabilities: {drop: [ALL]}}}]
  %[5]s
END`, name, annotations, e.node.Name(), lab.TestImage, claims))
}

func (e *T) applyPolicy(name, networks, spec string) {
	e.mustShell(fmt.Sprintf(`kubectl apply -f - <<END
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: %s, annotations: {%s: %q}}
spec: {podSelector: {}, %s}
END`, name, netpolicy.ForAnnotation, networks, spec))
}

// waitPolicyOf waits until the condition PolicyEnforced of a pod's claim, written as "reason: message", starts with text.
func (e *T) waitPolicyOf(pod, text string) {
	e.Helper()
	e.eventually("the policy of pod "+pod, func() string {
		devices := e.claimOf(pod).Status.Devices
		for _, d := range devices {
			for _, c := range d.Conditions {
				if c.Type == netpolicy.ConditionPolicyEnforced && strings.HasPrefix(c.Reason+": "+c.Message, text) {
					return ""
				}
			}
		}
		return fmt.Sprintf("%q is not in %v", text, devices)
	})
}

func (e *T) testEqualPolicyNames() {
	e.waitReachable("own", lanAddress)
	e.applyPolicy("open", "lan", "ingress: [{}]")
	e.applyPolicy("closed", "shared/lan", "policyTypes: [Ingress]")
	e.waitPolicyOf("lan", "NotEnforced: ingress is isolated")
	e.waitPolicyOf("own", "Enforced: ingress is isolated")
	e.requireUnreachable("own", lanAddress)
	e.waitReachable("lan", ownAddress)
	e.waitForOutput("kubectl get events --field-selector reason=PolicyAmbiguous", "default/lan")
	e.waitForOutput("kubectl ndev policy own "+lanAddress+" 80 || true", "(default/lan) from network own to network lan: denied")

	e.applyPolicy("peers", "shared/lan,own,strict", "ingress: [{from: [{podSelector: {matchLabels: {pod: own}}}]}]")
	e.waitReachable("own", lanAddress)
	e.requireUnreachable("strict", lanAddress)
	e.mustShell("kubectl ndev policy own " + lanAddress + " 80")
}

// TestPolicyForGuest does from the node what KubeVirt does, with a network namespace for a guest. It needs a kernel
// that tracks connections on bridges.
func TestPolicyForGuest(t *testing.T) {
	e := startOnRelease(t, "networkPolicy.enabled=true")
	e.atEnd(func() { e.onNode(e.node, "ip netns delete guest; modprobe -r br_netfilter") })
	e.startCasePods("strict", "late")
	const inGuest = "ip netns exec guest "
	e.waitPolicyOf("strict", "Enforced: ingress is open, egress is open")
	inPod := "nsenter -n -t " + pidOf(containerOf(e.getPod("strict"))) + " "
	e.onNode(e.node, `set -e; modprobe br_netfilter; ip netns add guest
`+inPod+`ip -batch - <<END
address flush dev net1
link set net1 down
link set net1 name net1-nic
link add name k6t up type bridge
link set net1-nic up master k6t
link add name tap up master k6t type veth peer eth0 netns guest
END
`+inGuest+`ip link set eth0 up`)
	pings := func(source string) bool {
		return e.onNode(e.node, inGuest+"ip address flush dev eth0; "+inGuest+"ip address add "+source+"/24 dev eth0; "+
			inGuest+"ping -c 2 -W 3 "+lateNetworkAddress+" >/dev/null && echo yes || true") != ""
	}
	for _, netfilter := range []string{"0", "1"} {
		e.onNode(e.node, inPod+"sysctl -w net.bridge.bridge-nf-call-iptables="+netfilter)
		e.applyPolicy("guest", "strict", "policyTypes: [Ingress]")
		e.waitPolicyOf("strict", "Enforced: ingress is isolated, egress is open")
		pings(strictAddress) // the first attempt can end before the address is resolved
		require.True(e, pings(strictAddress), "replies pass")
		e.requireUnreachable("late", strictAddress)
		require.False(e, pings("10.77.52.99"), "a forged source")
		e.applyPolicy("guest", "strict", "policyTypes: [Egress]")
		e.waitPolicyOf("strict", "Enforced: ingress is open, egress is isolated")
		require.False(e, pings(strictAddress))
		e.waitReachable("late", strictAddress)
	}
}

// testJoinedBeforePolicy uses the network late, which has no spec.policy.
func (e *T) testJoinedBeforePolicy() {
	e.waitReachable("own", lateNetworkAddress)
	e.applyPolicy("closed", "late", "policyTypes: [Ingress]")
	e.waitPolicyOf("late", "Enforced: ingress is isolated")
	e.requireUnreachable("own", lateNetworkAddress)
	e.waitForOutput("kubectl ndev policy own late 80 || true", "denied")
}

func (e *T) testPolicyForLiveDefinition() {
	e.waitReachable("late", liveAddress)
	e.applyPolicy("closed", "live", "policyTypes: [Ingress]")
	e.waitPolicyOf("live", "Enforced: ingress is isolated")
	e.requireUnreachable("late", liveAddress)
}

func (e *T) testDefinitionWithNetworkName() {
	e.waitReachable("late", ownAddress)
	e.applyPolicy("closed", "own", "policyTypes: [Ingress]")
	e.waitPolicyOf("own", "Enforced: ingress is isolated, egress is open")
	e.mustShell(`kubectl create -f - <<END
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: own}
spec: {config: '{"type": "bridge", "bridge": "br-pods", "ipam": {"type": "whereabouts", "range": "10.77.53.0/24"}}'}
END`)
	e.waitForOutput("kubectl get events --field-selector reason=NotConverted", "use another name")
	// The next version of the rules shows that the agent has caught up.
	e.applyPolicy("later", "own", "policyTypes: [Egress]")
	e.waitPolicyOf("own", "Enforced: ingress is isolated, egress is isolated")
	e.requireUnreachable("late", ownAddress)
}
