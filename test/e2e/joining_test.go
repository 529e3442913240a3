// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/test/lab"
)

// waysToJoin add a network with a deviceClass to a pod's last container.
var waysToJoin = []struct {
	name string
	join func(pod *corev1.Pod, network string)
}{
	{"limit", func(pod *corev1.Pod, network string) {
		pod.Spec.Containers[len(pod.Spec.Containers)-1].Resources.Limits = corev1.ResourceList{
			corev1.ResourceName(driverName + "/" + network): resource.MustParse("1"),
		}
	}},
	{"template", func(pod *corev1.Pod, network string) {
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: &network}}
		pod.Spec.Containers[len(pod.Spec.Containers)-1].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	}},
}

const lanConfig = `apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: all-nodes}
spec:
  spec:
    deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: ` + lab.Uplink + `, links: 64}]}}
    pools: [{name: lan, claims: NetworkOnly, filter: {parentIfNames: [` + lab.Uplink + `]}}]
`

// openNetwork returns the manifest of a network for all namespaces.
func openNetwork(name, fields string) string {
	return fmt.Sprintf(`---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %s}
spec: {namespaceSelector: {}, %s}
`, name, fields)
}

func denyEgress(network string) string {
	return fmt.Sprintf(`---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: %[1]s}}
spec: {podSelector: {}, policyTypes: [Egress]}
`, network)
}

// secondAddress returns the pod's first address outside eth0, or "".
func (e *T) secondAddress(pod string) string {
	var found audited
	e.auditKernel(e.getPod(pod), &found)
	return cmp.Or(found.inKernel...)
}

// feature is a network, and what a pod on it must see. In each text, NET stands for the first three bytes of a subnet,
// and NAME for the name of the network, the pod and its interface.
type feature struct {
	name, fields, objects string
	annotations           map[string]string
	// The output of inPod or of command must contain want.
	inPod, command, want string
	// recreate requires the same output of inPod in the next pod, which has one more container and another node.
	recreate bool
}

const plainSubnet = "pools: [lan], subnets: [{cidr: NET.0/24, gateway: NET.1}], "

const headlessService = `---
apiVersion: v1
kind: Service
metadata:
  name: NAME
  annotations: {networkdriver.cilium.io/network: NAME, networkdriver.cilium.io/selector: app=NAME}
spec: {clusterIP: None}
`

var features = []feature{
	{name: "reuse", fields: plainSubnet + "addressReuse: {mode: PodName}", recreate: true,
		inPod: "ip address show NAME | grep -e ether -e global", want: "inet NET."},
	{name: "fixed", fields: plainSubnet + "addressReuse: {mode: PodName}", recreate: true,
		annotations: map[string]string{podaddress.AddressKey("NAME"): "NET.77"},
		inPod:       "ip address show NAME | grep global", want: "NET.77/24"},
	{name: "mac", fields: plainSubnet + "allowChosenMAC: true",
		annotations: map[string]string{podaddress.MACKey("NAME"): "02:00:5e:10:00:07"},
		inPod:       "ip link show NAME", want: "02:00:5e:10:00:07"},
	{name: "ipv6", fields: `pools: [lan], subnets: [{cidr: "fd00:40::/64"}]`, inPod: "ip address show NAME", want: "fd00:40::"},
	{name: "dhcp", fields: "pools: [lan], dhcp: {}", inPod: "ip address show NAME", want: "10.77.9."},
	{name: "prefix", fields: "pools: [lan], subnets: [{cidr: NET.0/24, perNode: {prefixLength: 28}}]",
		inPod: "ip address show NAME", want: "/28"},
	{name: "rail", fields: "rails: [{pool: lan, podIfName: east}], subnets: [{cidr: NET.0/24, pool: lan}]",
		inPod: "ip address show east", want: "inet NET."},
	{name: "prevent", fields: plainSubnet + "duplicateAddressDetection: Prevent", inPod: "ip address show NAME", want: "inet NET."},
	{name: "mtu", fields: plainSubnet + "mtu: 1400", inPod: "ip link show NAME", want: "mtu 1400"},
	{name: "sysctl", fields: plainSubnet + "interface: {arpIgnore: 2}",
		inPod: "echo is $(cat /proc/sys/net/ipv4/conf/NAME/arp_ignore)", want: "is 2"},
	{name: "route", fields: plainSubnet + "routes: [{to: 198.51.100.0/24}]", inPod: "ip route get 198.51.100.1", want: "via NET.1"},
	{name: "preferred", fields: plainSubnet + "routes: [{to: 0.0.0.0/0, preferred: true}]",
		inPod: "ip route get 198.51.100.1", want: "via NET.1"},
	{name: "replies", fields: plainSubnet + "policyRouting: {}, routes: [{to: 0.0.0.0/0}]",
		inPod: "ip route get 198.51.100.1 oif NAME", want: "via NET.1"},
	{name: "kept", fields: plainSubnet + "keepOnEth0: [NET.1/32]", inPod: "ip route get NET.1", want: "dev eth0"},
	{name: "policy", fields: plainSubnet + "policy: {mode: BestEffort}", objects: denyEgress("NAME"),
		inPod: "ping -c 1 -W 1 NET.1", want: "not permitted"},
	{name: "metadata", fields: plainSubnet, inPod: "grep -r ips -A 1 /var/run/kubernetes.io/dra-device-attributes", want: "NET."},
	{name: "service", fields: plainSubnet, objects: headlessService,
		command: "kubectl get endpointslices -l kubernetes.io/service-name=NAME", want: "NET."},
	{name: "plugin", fields: plainSubnet, command: "kubectl ndev pod NAME", want: "Nothing is missing"},
}

// TestBothWaysToJoin tries each feature of a macvlan network with a limit and with a template.
func TestBothWaysToJoin(t *testing.T) {
	e := chartOnNamespaces(t, 2, "networkPolicy.enabled=true")
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	server, err := e.StartDHCPServer(t.TempDir(), "--no-ping")
	require.NoError(e, err)
	e.stopAtEnd(server)
	manifests := lanConfig
	var steps []step
	for i, f := range features {
		fill := strings.NewReplacer("NET", fmt.Sprint("10.40.", i), "NAME", f.name).Replace
		manifests += fill(openNetwork("NAME", "deviceClass: {}, "+f.fields) + f.objects)
		for _, way := range waysToJoin {
			steps = append(steps, step{f.name + "/" + way.name, func(e *T) { e.tryFeature(f, fill, way.join) }})
		}
	}
	e.mustShell(applying(manifests) + "\nkubectl wait --timeout=3m --for=condition=ClassReady ndnet --all")
	e.runEach(steps)
}

func (e *T) tryFeature(f feature, fill func(string) string, join func(*corev1.Pod, string)) {
	run := func(n *lab.Node, others ...corev1.Container) string {
		pod := e.podObject(f.name, n.Name())
		pod.Labels = map[string]string{"app": f.name}
		pod.Annotations = map[string]string{}
		for key, value := range f.annotations {
			pod.Annotations[fill(key)] = fill(value)
		}
		pod.Spec.Containers = slices.Concat(others, pod.Spec.Containers)
		join(pod, f.name)
		e.createPod(pod)
		defer e.deletePodsAndWaitForRelease(f.name)
		e.waitRunning(f.name)
		return e.waitForText(func() string {
			if f.command != "" {
				return e.mustShell(fill(f.command))
			}
			out, _ := e.inPod(f.name, fill(f.inPod))
			return out
		}, fill(f.want))
	}
	if first := run(e.nodes[0]); f.recreate {
		sidecar := e.podObject("", "").Spec.Containers[0]
		sidecar.Name = "sidecar"
		require.Equal(e, first, run(e.nodes[1], sidecar))
		e.mustShell("kubectl delete ndaddr --all") // The two ways do not share a reservation.
	}
}
