// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
)

const (
	restricted, unrestricted = `"claims":"NetworkOnly"`, `"claims":"Any"`
	// The summary ends its first line like this if every workload has passed the webhook's and the agent's checks.
	allStart = " 0 will not start.\n"
)

func withContext(workload, context string) string {
	return strings.Replace(workload, "{name: c}", "{name: c, securityContext: "+context+"}", 1)
}

func TestGrants(t *testing.T) {
	const (
		ranged = "{type: whereabouts, range: 10.1.0.0/24, range_end: 10.1.0.99, gateway: 10.1.0.1}"
		static = "{type: static, addresses: [{address: 10.1.0.5/24, gateway: 10.1.0.1}], routes: [{dst: 10.9.0.0/16}]}"
	)
	asks := func(keys string) string { return deployment(`[{"name": "a", ` + keys + `}]`) }
	vfs := policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}")
	vf := func(more string) string { return vfs + definition("red/a", "openshift.io/r", "{type: sriov"+more+"}") }
	tight := func(input string, parts ...string) outcome {
		parts = append(parts, restricted, allStart, "!"+unrestricted, "!loosened", "!NetAdmin", "!stops working")
		return has(input, parts...)
	}
	loose := func(input string, parts ...string) outcome { return has(input, append(parts, "loosened", allStart)...) }
	bridge := definition("red/a", "", "{type: bridge, bridge: br0, macspoofchk: true}")
	machine := func(more string) string {
		return object("kubevirt.io/v1 VirtualMachineInstance", "domain: {devices: {interfaces: [{name: i, bridge: {}"+more+
			"}]}}, networks: [{name: i, multus: {networkName: a}}]")
	}
	other := definition("red/b", "", "{type: macvlan, master: eth1, mtu: 1400, ipam: "+ranged+"}")
	requireOutcomes(t, map[string]outcome{
		"a plain pod":      tight(macvlan(ranged)+deployment("a"), `"podCapabilities":"NetRaw"`),
		"a VLAN alone":     tight(vf(", vlan: 7")+deployment("a"), `"pools":["r"],"vlan":7`),
		"a static address": tight(macvlan(static)+deployment("a"), `"deviceClassName":"macvlan-eth1-red-a.`),
		"shared subnets":   tight(macvlan(ranged)+other+deployment("a,b"), "shares the network"),
		"a bridge's port":  tight(bridge+machine(""), `"bridgePort":{"spoofCheck":true}`),
		"shared RDMA": tight(sharedRDMAPolicy+macvlan(ranged)+pod("a", "rdma/r: 1", ""),
			`"network":"red-a","rdma":true`),
		"an address inside":  tight(macvlan(ranged) + asks(`"ips": ["10.1.0.5/24"]`)),
		"an ignored address": tight(macvlan("{}") + asks(`"ips": ["10.1.0.5/24"]`)),
		"a privileged pod":   tight(macvlan("{}") + withContext(deployment("a"), "{privileged: true}")),
		"the spoof check":    tight(vf(", spoofchk: 'on', trust: 'on'") + deployment("a")),
		"no proxy": tight(macvlan("{}", "{type: tuning, sysctl: {net.ipv4.conf.IFNAME.proxy_arp: '0'}}") +
			deployment("a")),

		"NET_ADMIN": loose(macvlan("{}")+definition("red/b", "", "{type: macvlan, master: eth2}")+
			withContext(deployment("a"), "{capabilities: {add: [NET_ADMIN]}}"), "!"+unrestricted,
			`"name":"macvlan-eth1","podCapabilities":"NetAdmin"`, `"name":"macvlan-eth2","podCapabilities":"NetRaw"`),
		"an address outside": loose(macvlan(ranged)+asks(`"ips": ["10.1.0.200/24"]`), "!"+unrestricted,
			`"staticRanges":[{"from":"10.1.0.200","to":"10.1.0.200"}]`),
		"a pod's MAC":     loose(macvlan("{}")+asks(`"mac": "02:00:00:00:00:07"`), `"allowChosenMAC":true`, "!"+unrestricted),
		"a machine's MAC": loose(bridge+machine(", macAddress: '02:00:00:00:00:07'"), `"allowChosenMAC":true`),
		"a fixed MAC":     loose(vf(", mac: '02:00:00:00:00:07'")+deployment("a"), `"allowChosenMAC":true`),
		"the capability":  loose(vf(", capabilities: {mac: true}")+deployment("a"), `"allowChosenMAC":true`),
		"a MAC on a shared network": loose(macvlan(ranged)+other+asks(`"mac": "02:00:00:00:00:07"`),
			"shares the network", "!overlap"),
		"no spoof check": loose(vf(", spoofchk: 'off'")+deployment("a"), `"allowSpoofing":true`, "!"+unrestricted),
		"a proxy": loose(macvlan("{}", "{type: tuning, sysctl: {net.ipv4.conf.IFNAME.proxy_arp: '1'}}")+deployment("a"),
			`"allowSpoofing":true`),
		"a pod's own address": loose(macvlan("{type: static}")+asks(`"ips": ["10.1.0.5/24"]`), unrestricted),
		"a default route":     loose(macvlan(ranged)+asks(`"default-route": []`), unrestricted),
		"a pod's sysctl": loose(macvlan("{}")+
			pod("a", "", "securityContext: {sysctls: [{name: net.ipv4.conf.net1.arp_notify, value: 1}]}"), unrestricted),
		"a limit alone": loose(vfs+pod("", "openshift.io/r: 1", ""), unrestricted),
		"a bond":        loose(vf("")+definition("red/b", "", bondConfig)+deployment("a,a,b@bond0"), unrestricted),
	})
}

// TestOwnTemplates writes claims as a tenant could, for the converted class of a definition with a static route.
func TestOwnTemplates(t *testing.T) {
	options := defaults()
	var cluster *dryrun.Cluster
	options.NewChecker = func(objects []runtime.Object) PodChecker { cluster = dryrun.New(objects); return cluster }
	result := mustConvert(t, options, macvlan("{type: static, addresses: [{address: 10.1.0.5/24, gateway: 10.1.0.1}]}"))
	template := &objectsOf[resourceapi.ResourceClaimTemplate](t, result, "ResourceClaimTemplate")[0]
	check := func(parameters string) error {
		template.Spec.Spec.Devices.Config[0].Opaque.Parameters.Raw = []byte(parameters)
		return cluster.CheckRestriction(template)
	}
	require.NoError(t, check(`{"network": "red-a", "cni": {"gateways": ["10.1.0.1"], "before": ["net2"]}}`))
	require.ErrorContains(t, check(`{"network": "red-a", "cni": {"gateways": ["10.1.0.2"]}}`), "cni: claims may not")
	require.ErrorContains(t, check(`{"rdma": true}`), "rdma: claims may not")
	require.ErrorContains(t, check(`{"vlan": 304}`), "vlan: claims may not")
	require.ErrorContains(t, check(`{"addresses": ["10.1.0.1/24"]}`), "addresses: claims may not")
}

func TestIsolationOfMultus(t *testing.T) {
	const isolated = `"values":["red"]`
	config := func(name, settings string) string {
		return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: " + name + "}, data: {daemon-config.json: '{" +
			settings + "}'}}\n"
	}
	daemonSet := func(args string) string {
		return "---\n{kind: DaemonSet, metadata: {name: kube-multus-ds}, spec: {template: {spec: {containers: " +
			"[{image: m, args: [" + args + "]}]}}}}\n"
	}
	const on, redIsGlobal = `"namespaceIsolation": true`, `, "globalNamespaces": "blue,red"`
	requireOutcomes(t, map[string]outcome{
		"on":             has(macvlan("{}")+config("multus", on), isolated, "it isolates namespaces"),
		"off":            has(macvlan("{}")+config("multus", `"namespaceIsolation": false`), "!"+isolated),
		"another object": has(macvlan("{}")+config("other", on), "!"+isolated),
		"global":         has(macvlan("{}")+config("multus", on+redIsGlobal), "!"+isolated),
		"a second one":   has(macvlan("{}")+config("multus", on)+config("multus2", on+redIsGlobal), isolated),
		"an argument":    has(macvlan("{}")+daemonSet("--namespace-isolation=true"), isolated),
		"a false one":    has(macvlan("{}")+daemonSet("--namespace-isolation=false"), "!"+isolated),
	})
}

func TestAddressesInUse(t *testing.T) {
	const whole, excluded = "{type: whereabouts, range: 10.1.0.0/24}", `"exclude":["10.1.0.200"]`
	node := "---\n{apiVersion: v1, kind: Node, metadata: {name: n}, status: {addresses: [{address: 10.1.0.200}]}}\n"
	running := func(networks string) string {
		return strings.Replace(pod(networks, "", ""), "annotations: {",
			`annotations: {k8s.v1.cni.cncf.io/network-status: '[{"ips": ["10.1.0.200"]}]', `, 1)
	}
	static := func(addresses string) string {
		return definition("red/b", "", "{type: macvlan, master: eth1, ipam: {type: static, addresses: ["+addresses+"]}}")
	}
	requireOutcomes(t, map[string]outcome{
		"none":             has(macvlan(whole)+deployment("a"), "!exclude\"", "will start: ", "from the bottom"),
		"a node":           has(macvlan(whole)+deployment("a")+node, excluded, "will change: "),
		"a running pod":    has(macvlan(whole)+running("a"), excluded),
		"a static address": has(macvlan(whole)+static("{address: 10.1.0.200/24}"), excluded),
		"a pod's own":      has(macvlan(whole)+static("")+deployment(`[{"name": "b", "ips": ["10.1.0.200/24"]}]`), excluded),
		"a requested one":  has(macvlan(whole)+running(`[{"name": "a", "ips": ["10.1.0.200/24"]}]`), "!"+excluded, allStart),
		"outside the range": has(macvlan("{type: whereabouts, range: 10.1.0.0/24, range_end: 10.1.0.99}")+node,
			"!"+excluded),
		"the only address": has(macvlan("{type: whereabouts, range: 10.1.0.200-10.1.0.200/24}")+running("a"),
			"!"+excluded, allStart),
	})
}

func TestVerdicts(t *testing.T) {
	capable := func(value string) string {
		return definition("red/a", "", "{type: macvlan, master: eth1, capabilities: {dns: "+value+"}}") + deployment("a")
	}
	vfs := func(more string) string { return policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}, "+more) }
	requireOutcomes(t, map[string]outcome{
		"a false capability": has(capable("false"), "will start: ", "!dns"),
		"a true capability":  has(capable("true"), "will change: ", "capabilities.dns"),
		"an unknown NIC": has(definition("red/a", "", "{type: host-device, device: ens9}")+deployment("a"),
			"may start: "),
		"an unknown resource": has(definition("red/a", "x/r", "{type: sriov}")+deployment("a"), "may start: "),
		"a machine's default": has(macvlan("{}")+object("kubevirt.io/v1 VirtualMachineInstance",
			"domain: {}, networks: [{multus: {networkName: a, default: true}}]"), "will not start: ", "remove default: true"),
		"the operator's VFs": has(vfs(""), `"unmanaged":true`, "before you delete a policy", "!vfio_pci"),
		"another's VFs":      has(vfs("externallyManaged: true"), "!unmanaged"),
		"VFs for DPDK":       has(vfs("deviceType: vfio-pci"), loadModule),
	})
}

func TestPodsOfACluster(t *testing.T) {
	for withAddresses, want := range map[bool]int{false: 0, true: 2} {
		keep := (&Cluster{WithPodAddresses: withAddresses}).podFilter()
		kept := read(t, macvlan("{}"))
		var addresses int
		for _, ip := range []string{"10.1.0.5", "10.1.0.6"} {
			replica := read(t, strings.Replace(pod("a", "", ""), "annotations: {",
				`annotations: {k8s.v1.cni.cncf.io/network-status: '[{"ips": ["`+ip+`"]}]', `, 1))[0]
			if keep(&unstructured.Unstructured{Object: replica.Content}) {
				kept = append(kept, replica)
				addresses = addresses + len(addressesOfPod(replica))
			}
		}
		require.Equal(t, want, addresses)
		result, err := Convert(kept, defaults())
		require.NoError(t, err)
		require.Contains(t, result.Summary[0], "1 will start,", "the replicas are one workload")
	}
}
