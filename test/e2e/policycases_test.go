// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/test/lab"
)

const policyFiles = "test/e2e/testdata/policy/"

// TestLongPolicyCases covers the ways in which a selected pod could stay open, on a bridge of one node. Each denial
// follows a control without the policy.
func TestLongPolicyCases(t *testing.T) {
	e := startWithoutDriver(t)
	e.atEnd(func() {
		if e.Failed() {
			e.Log(e.mustShell("kubectl get ciliumnetworkdrivernetworks,ndpeers,resourceclaims -o yaml; kubectl get events"))
		}
		e.onNode(e.node, "ip netns delete guest; modprobe -r br_netfilter")
		e.mustShell(`kubectl delete pods --all --timeout=2m
kubectl delete --ignore-not-found -f ` + policyFiles + `cluster.yaml
kubectl delete --ignore-not-found crd multi-networkpolicies.k8s.cni.cncf.io network-attachment-definitions.k8s.cni.cncf.io
kubectl label namespace default nads-`)
	})
	e.mustShell(`helm install network-driver ./install/helm/cilium-network-driver -n kube-system \
  --set networkDriver.enabled=true,networkPolicy.enabled=true,operator.replicas=1,multusAnnotations.enabled=true \
  --set-string multusAnnotations.nads.namespaceSelector=nads=live --set multusAnnotations.nads.installCRD=true
kubectl wait --for=condition=Established --timeout=1m crd --all
kubectl label namespace default nads=live
kubectl apply -f ` + policyFiles + "cluster.yaml" + rolledOut)
	e.waitDevices(e.node.Name(), "bridged", 1)
	for _, name := range []string{"lan", "own", "strict", "late"} {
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
	e.casePod("live", "k8s.v1.cni.cncf.io/networks: live", "")
	e.waitRunning("lan", "own", "strict", "late", "live")
	// The steps are independent of each other, so that one failure does not hide another.
	for _, s := range []step{
		{"EqualNames", (*T).testEqualPolicyNames}, {"BridgedGuest", (*T).testBridgedGuest},
		{"JoinedBeforePolicy", (*T).testJoinedBeforePolicy}, {"LiveDefinition", (*T).testPolicyForLiveDefinition},
		{"DefinitionWithNetworkName", (*T).testDefinitionWithNetworkName},
	} {
		e.runSteps([]step{s})
		e.mustShell("kubectl delete multi-policy --all")
	}
}

// The only address of each network of the test. The pod lan is on the network lan, and so on.
const lanAddress, ownAddress, strictAddress, lateNetworkAddress, liveAddress = "10.77.52.1", "10.77.52.2", "10.77.52.3",
	"10.77.52.4", "10.77.52.5"

// casePod creates an unprivileged pod, as soon as the webhook admits it.
func (e *T) casePod(name, annotations, claims string) {
	e.eventually("pod "+name, func() string {
		out, err := e.Shell(e.ctx, repository, fmt.Sprintf(`kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, labels: {pod: %[1]s}, annotations: {%[2]s}}
spec:
  nodeSelector: {kubernetes.io/hostname: %[3]s}
  terminationGracePeriodSeconds: 1
  containers: [{name: app, image: %[4]q, command: [sleep, "100000"], securityContext: {capabilities: {drop: [ALL]}}}]
  %[5]s
END`, name, annotations, e.node.Name(), lab.TestImage, claims), nil)
		if err != nil {
			return out
		}
		return ""
	})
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
	e.waitOutput("", "kubectl get events --field-selector reason=PolicyAmbiguous", "default/lan")
	e.waitOutput("", "kubectl ndev policy own "+lanAddress+" 80 || true", "(default/lan) from network own to network lan: denied")

	e.applyPolicy("peers", "shared/lan,own,strict", "ingress: [{from: [{podSelector: {matchLabels: {pod: own}}}]}]")
	e.waitReachable("own", lanAddress)
	e.requireUnreachable("strict", lanAddress)
	e.mustShell("kubectl ndev policy own " + lanAddress + " 80")
}

// testBridgedGuest does from the node what KubeVirt does, with a network namespace for a guest.
func (e *T) testBridgedGuest() {
	const inGuest = "ip netns exec guest "
	e.waitPolicyOf("strict", "Enforced: ingress is open, egress is open")
	id := strings.TrimPrefix(e.mustShell("kubectl get pod strict -o jsonpath='{.status.containerStatuses[0].containerID}'"), "containerd://")
	inPod := "nsenter -n -t $(cat /run/containerd/io.containerd.runtime.v2.task/k8s.io/" + strings.TrimSpace(id) + "/init.pid) "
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

func (e *T) testJoinedBeforePolicy() {
	e.mustShell(`kubectl patch ciliumnetworkdrivernetwork late --type=merge -p '{"spec": {"policy": {}}}'`)
	e.applyPolicy("closed", "late", "policyTypes: [Ingress]")
	e.waitPolicyOf("late", "NotEnforced: policy closed selects the pod")
	e.waitOutput("", "kubectl ndev pod late || true", "recreate the pod")
	e.waitOutput("", "kubectl get events --field-selector reason=PolicyNotEnforced", "Pod late is not protected")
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
	e.waitOutput("", "kubectl get events --field-selector reason=NotConverted", "use another name")
	// The next version of the rules shows that the agent has caught up.
	e.applyPolicy("later", "own", "policyTypes: [Egress]")
	e.waitPolicyOf("own", "Enforced: ingress is isolated, egress is isolated")
	e.requireUnreachable("late", ownAddress)
}
