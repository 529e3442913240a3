// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var update = flag.Bool("update", false, "Rewrite the golden file")

func defaults() Options {
	return Options{
		DriverName: v2alpha1.DefaultDriverName, ResourcePrefix: "openshift.io",
		NewChecker: func(objects []runtime.Object) PodChecker { return dryrun.New(objects) },
	}
}

func read(t testing.TB, text string) []manifest.Object {
	objects, err := manifest.Read([]string{"-"}, strings.NewReader(text))
	require.NoError(t, err)
	return objects
}

func sample(t testing.TB) string {
	text, err := os.ReadFile("testdata/cluster.yaml")
	require.NoError(t, err)
	return string(text)
}

func mustConvert(t *testing.T, options Options, text string) Result {
	result, err := Convert(read(t, text), options)
	require.NoError(t, err)
	requireValid(t, result)
	return result
}

// objectsOf returns the objects of a kind.
func objectsOf[T any](t *testing.T, result Result, kind string) []T {
	var objects []T
	for _, o := range result.Objects {
		if o.GetKind() == kind {
			var object T
			err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(o.Object, &object, true)
			require.NoError(t, err)
			objects = append(objects, object)
		}
	}
	return objects
}

// requireValid applies the rules of the API types and of the agent's parser of claim parameters.
func requireValid(t *testing.T, result Result) {
	seen := map[string]bool{}
	for _, o := range result.Objects {
		id := o.GetKind() + "/" + o.GetNamespace() + "/" + o.GetName()
		require.False(t, seen[id], id)
		require.Empty(t, validation.IsDNS1123Subdomain(o.GetName()), id)
		seen[id] = true
	}
	for _, config := range objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind) {
		require.NoError(t, validate(&config))
	}
	for _, network := range objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind) {
		require.NoError(t, crdvalidation.Network(&network))
	}
	for _, template := range objectsOf[resourceapi.ResourceClaimTemplate](t, result, "ResourceClaimTemplate") {
		for _, request := range template.Spec.Spec.Devices.Requests {
			require.True(t, seen["DeviceClass//"+request.Exactly.DeviceClassName])
		}
		for _, entry := range template.Spec.Spec.Devices.Config {
			config, err := types.ParseDeviceConfig(entry.Opaque.Parameters.Raw)
			require.NoError(t, err)
			require.True(t, config.Network == "" || seen[v2alpha1.NetworkKind+"//"+config.Network])
		}
	}
}

func TestSample(t *testing.T) {
	const golden = "testdata/cluster.golden"
	result := mustConvert(t, defaults(), sample(t))
	text := strings.ReplaceAll(strings.Join(result.Report, "\n"), "standard input: ", "") + "\n"
	for _, object := range result.Objects {
		document, err := yaml.Marshal(object)
		require.NoError(t, err)
		text += "---\n" + string(document)
	}
	if *update {
		require.NoError(t, os.WriteFile(golden, []byte(text), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), text)

	objects := read(t, sample(t)+"---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: other}, data: {a: b}}")
	slices.Reverse(objects)
	reordered, err := Convert(objects, defaults())
	require.NoError(t, err)
	require.Equal(t, result.Objects, reordered.Objects)
	require.Contains(t, reordered.Report, "  Other objects are ignored: 1 ConfigMap.")
}

// definition returns a NetworkAttachmentDefinition. Its configuration is given as YAML.
func definition(name, resource, config string) string {
	text, err := yaml.YAMLToJSON([]byte(config))
	if err != nil {
		panic(err)
	}
	namespace, name, _ := strings.Cut(name, "/")
	return fmt.Sprintf("---\n{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, spec: {config: %q}, "+
		"metadata: {namespace: %q, name: %q, annotations: {k8s.v1.cni.cncf.io/resourceName: %q}}}\n",
		text, namespace, name, resource)
}

func macvlan(ipam string, chained ...string) string {
	return definition("red/a", "",
		"{plugins: [{type: macvlan, master: eth1, ipam: "+ipam+"}, "+strings.Join(chained, ",")+"]}")
}

func policy(name, spec string) string {
	return "---\n{apiVersion: sriovnetwork.openshift.io/v1, kind: SriovNetworkNodePolicy, metadata: {name: " + name +
		"}, spec: {numVfs: 4, " + spec + "}}\n"
}

func pluginConfig(resources string) string {
	return "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {config.json: '{\"resourceList\": [" +
		resources + "]}'}}\n"
}

const recreate = "strategy: {type: Recreate}, "

func deployment(networks string) string {
	return "---\n{kind: Deployment, metadata: {name: d, namespace: red}, spec: {" + recreate +
		"template: {metadata: {annotations: {k8s.v1.cni.cncf.io/networks: '" + networks + "'}}, spec: {containers: [{name: c}]}}}}\n"
}

// object returns the object red/a. Its type is an API version and a kind.
func object(objectType, spec string) string {
	version, kind, _ := strings.Cut(objectType, " ")
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: red, name: a}, spec: {%s}}\n", version,
		kind, spec)
}

var sharedRDMAPolicy = object("mellanox.com/v1alpha1 NicClusterPolicy",
	`rdmaSharedDevicePlugin: {config: '{"configList": [{"resourceName": "r", "selectors": {"ifNames": ["eth1"]}}]}'}`)

const bondConfig = "{type: bond, mode: active-backup, linksInContainer: true, links: [{name: net1}, {name: net2}]}"

// conversions maps a name to an input and to parts of the JSON output or the report. "!" marks what must be absent.
var conversions = map[string][]string{
	"misspelled field": {
		policy("p", "resourceName: r, nicSelector: {vendor: 8086, pfName: [eth1]}"),
		"spec.nicSelector.pfName: not carried: the field is unknown; did you mean pfNames?", "!eth1",
	},
	"divided PF": {
		policy("a", "resourceName: a, nicSelector: {pfNames: ['eth1#0-1']}") +
			policy("b", "resourceName: b, mtu: 9000, deviceType: vfio-pci, nicSelector: {pfNames: ['eth1#2-3']}"),
		`"ifaces":[{"ifName":"eth1","mtu":9000,"resize":"WhenFree","vfCount":4,"waitForDrain":true}]`, `{"driver":"vfio-pci"}`,
	},
	"priority": {
		policy("a", "resourceName: a, priority: 50, nicSelector: {pfNames: [eth1]}") +
			policy("b", "resourceName: b, priority: 10, nicSelector: {pfNames: [eth1]}"),
		`"name":"b","unmanaged":true}]`, `!"name":"a"`, "resource openshift.io/b gets the devices of openshift.io/a",
	},
	"externally managed": {
		policy("p", "resourceName: r, externallyManaged: true, nicSelector: {pfNames: [eth1]}"),
		`"sriov":{"enabled":true}`,
	},
	"another prefix": {
		policy("p", "resourceName: r, nicSelector: {vendor: 15b3}") +
			definition("red/a", "nvidia.com/r", "{type: sriov}"),
		`resourceName":"nvidia.com/r"`, `"deviceClassName":"r.networkdriver.cilium.io"`, "!configure a pool",
	},
	"names that collide": {
		pluginConfig(`{"resourceName": "a_b", "selectors": {"pfNames": ["x"]}},
			{"resourceName": "a-b", "selectors": {"pfNames": ["y"]}}`), `"name":"a-b"`, `"name":"a-b-`,
	},
	"physical NICs of the device plugin": {
		pluginConfig(`{"resourceName": "r", "selectors": {"vendors": ["1af4"]}}`) +
			definition("red/a", "intel.com/r", "{type: host-device}"), `"netdev":{"enabled":true}`,
	},
	"named NIC": {
		definition("red/a", "", "{type: host-device, Device: eth3, ipam: {type: dhcp}}"),
		`"ifNames":["eth3"]`, `"dhcp":{"useRoutes":true}`,
	},
	"unknown resource": {definition("red/a", "example.com/x_y", "{type: sriov}"), "configure a pool named x-y"},
	"host-local ranges": {
		macvlan(`{type: host-local, ranges: [[{subnet: 10.0.0.0/24, rangeEnd: 10.0.0.9},
			{subnet: 10.0.0.0/24, rangeStart: 10.0.0.200}], [{subnet: "FD00:0::/64"}]], dns: {domain: x}}`),
		`"gateway":"10.0.0.1","ranges":[{"from":"10.0.0.0","to":"10.0.0.9"},{"from":"10.0.0.200","to":"10.0.0.255"}]`,
		`{"cidr":"fd00::/64","gateway":"fd00::1"}`, "ipam.dns: not carried", "!one of each range",
	},
	"two addresses of a family": {
		macvlan("{type: whereabouts, ipRanges: [{range: 10.0.0.77/24}, {range: 10.0.1.0/24}]}"),
		`"subnets":[{"cidr":"10.0.0.0/24"},{"cidr":"10.0.1.0/24"}]`, "not one of each range",
		"10.0.0.77/24 is written as 10.0.0.0/24",
	},
	"route without a gateway": {
		macvlan("{type: whereabouts, range: 10.0.0.0/24, routes: [{dst: 10.1.0.0/24, mtu: 1300}, {dst: 10.0.0.0/24}]}"),
		`"routes":[{"to":"10.1.0.0/24"},{"to":"10.0.0.0/24"}]`, "routes[0].mtu: not carried",
	},
	"default route": {
		macvlan("{type: host-local, subnet: 10.0.0.0/24, routes: [{dst: 0.0.0.0/0}]}"),
		`"routes":[{"metric":0,"to":"0.0.0.0/0"}]`, "competes with the default route of eth0",
	},
	"sbr": {
		macvlan("{type: host-local, subnet: 10.0.0.0/24}", "{type: sbr}", "{type: portmap, snat: true}"),
		`"policyRouting":{}`, `"routes":[{"metric":0,"to":"0.0.0.0/0"}]`, `no equivalent of the plugin "portmap"`,
	},
	"vrf": {
		macvlan("{type: static, addresses: [{address: 10.0.0.5/24}]}", "{type: vrf, vrfname: blue, table: 7}"),
		`"vrf":{"name":"blue","table":7}`, `{"addresses":["10.0.0.5/24"],"cni":{"plugin":"macvlan"},"network":"red-a"}`,
	},
	"static address": {
		macvlan("{type: static, addresses: [{address: 10.0.0.5/24, gateway: 10.0.0.1}], routes: [{dst: 10.9.0.0/16}]}",
			"{type: tuning, mac: '02:00:00:00:00:0A'}"),
		`{"gateways":["10.0.0.1"],"plugin":"macvlan","routes":[{"to":"10.9.0.0/16"}]},"network":"red-a"`,
		`{"mac":"02:00:00:00:00:0a","network":"red-a"}`,
	},
	"one range in two namespaces": {
		macvlan("{type: whereabouts, range: 10.0.0.0/24}") +
			definition("blue/b", "", "{type: macvlan, master: eth2, ipam: {type: whereabouts, range: 10.0.0.0/24}}"),
		`"pools":["macvlan-eth1","macvlan-eth2"]`, "shares the network blue-b", "!red-a",
	},
	"overlap": {
		macvlan("{type: whereabouts, range: 10.0.0.0/25}") +
			definition("blue/b", "", "{type: macvlan, master: eth1, ipam: {type: whereabouts, range: 10.0.0.0/24}}"),
		"its addresses overlap with those of network",
	},
	"tuning of a userspace VF": {
		policy("p", "resourceName: r, deviceType: vfio-pci, nicSelector: {vendor: 8086}") +
			definition("red/a", "x/r", "{plugins: [{type: sriov}, {type: tuning, allmulti: true}]}"),
		"!allMulticast", "has no interface",
	},
	"nv-ipam": {
		macvlan("{type: nv-ipam, poolName: p}", "{type: tuning, sysctl: {net.ipv4.conf.all.arp_filter: '1'}}") +
			"---\n{apiVersion: nv-ipam.nvidia.com/v1alpha1, kind: IPPool, metadata: {name: p}, spec: {subnet: 10.0.0.0/24, " +
			"gateway: 10.0.0.1, exclusions: [{startIP: 10.0.0.5, endIP: 10.0.0.9}]}}",
		`{"cidr":"10.0.0.0/24","exclude":["10.0.0.5-10.0.0.9"],"gateway":"10.0.0.1"}`, `"sysctlIPv4":{"arp_filter":"1"}`,
	},
	"card model": {
		policy("p", "resourceName: r, nicSelector: {deviceID: 159B}"),
		`"pfSelectors":[{"deviceIDs":["159B"]`, `"pfDeviceIDs":["159B"]`,
	},
	"all selectors of a PF": {
		policy("p", "resourceName: r, nicSelector: {pfNames: ['eth1#0-1'], vendor: 15b3}"), "!ifaces",
		`"pfSelectors":[{"ifNames":["eth1"],"resize":"WhenFree","vendorIDs":["15b3"],"vfCount":4,"waitForDrain":true}]`,
	},
	"two kinds on the VLANs of a NIC": {
		definition("red/a", "", "{type: ipvlan, master: eth1.20}") +
			definition("red/b", "", "{type: macvlan, master: eth1}"),
		`"ipvlan":{"enabled":true,"parents":[{"ifName":"eth1.20"`, `!"vlan":20`,
	},
	"one range with different routes": {
		macvlan("{type: whereabouts, range: 10.0.0.0/24, routes: [{dst: 10.9.0.0/16}]}", "{type: sbr}") +
			definition("blue/b", "", "{type: macvlan, master: eth1, mtu: 1400, ipam: {type: whereabouts, range: 10.0.0.0/24}}"),
		"shares the network blue-b", `"mtu":1400,"network":"blue-b"`, `"routes":[{"to":"10.9.0.0/16"}]`,
	},
	"InfiniBand VF": {
		object("sriovnetwork.openshift.io/v1 SriovIBNetwork", "resourceName: r, linkState: enable"),
		`"vf":{"linkState":"Enable"}`, `"plugin":"ib-sriov"`,
	},
	"bridge of a virtual machine": {
		definition("red/a", "bridge.network.kubevirt.io/br1",
			"{type: cnv-bridge, bridge: br1, macspoofchk: true, ipMasq: true, vlanTrunk: [{id: 5}, {minID: 7, maxID: 9}]}"),
		`"bridgePort":{"spoofCheck":true,"trunk":["5","7-9"]}`, `!"create":true`, "bridge.network.kubevirt.io/br1",
	},
	"bond mode": {
		definition("red/b", "", strings.Replace(bondConfig, "active-backup", "balance-xor", 1)),
		`"bond":{"allowSamePF":false,"mode":"BalanceXOR"}`,
	},
	"pool alone": {object("nv-ipam.nvidia.com/v1alpha1 IPPool", "subnet: 10.0.0.0/24"), `"cidr":"10.0.0.0/24"`},
	"IPoIB in a partition": {
		object("mellanox.com/v1alpha1 IPoIBNetwork", "master: ib0.8005"), `"partitionKey":32773`,
		`"ipoib":{"enabled":true,"parents":[{"ifName":"ib0"`,
	},
	"quota": {
		definition("red/a", "x/r", "{type: sriov}") + object("v1 ResourceQuota", "hard: {requests.x/r: 4}"),
		"add r.networkdriver.cilium.io.deviceclass.resource.k8s.io/devices: 4",
	},
	"unrelated template": {
		macvlan("{}") + "---\nx: {{ y }}", "ignored: a document that mentions no network is invalid: line 4",
	},
}

func TestConversions(t *testing.T) {
	for name, c := range conversions {
		t.Run(name, func(t *testing.T) {
			result := has(c[0], c[1:]...).require(t)
			require.Zero(t, result.Failed, result.Report)
		})
	}
}

// failures maps an input to why one of its objects is not converted.
var failures = map[string]string{
	definition("red/a", "", "{type: ovs}"):                                   `no equivalent of "ovs"`,
	definition("red/a", "", "{type: ipvlan}"):                                "--default-master",
	definition("red/a", "", "{type: macvlan, master: eth1, mode: passthru}"): `"passthru"`,
	definition("red/a", "", "{plugins: [{type: passthru}, {type: tuning}]}"): "creates no interface",
	definition("red/a", "", "{type: sriov}"):                                 "names no single device",
	definition("red/a", "x/r", "{type: sriov, vlan: 4095}"):                  "spec.vlan",
	definition("red/a", "x/r", "{type: sriov, vlan: '010'}"):                 "leading zero",
	definition("red/A", "x/r", "{type: sriov}"):                              "not the name of an object",
	definition("red/a", "", "{type: bond, mode: balance-alb}"):               "not active-backup",
	macvlan("{type: antrea}"):                                                `"antrea" is not whereabouts`,
	macvlan("{type: host-local, subnet: 10.0.0.0/24, rangeEnd: 10.0.1.9}"):   "is not a range in 10.0.0.0/24",
	macvlan("{type: static, addresses: [{address: 10.0.0.0/24}]}"):           "not a host of its subnet",
	macvlan("{}") + definition("red/b", "", "{type: ipvlan, master: eth1}"):  "a parent has one kind and mode",
	policy("p", "resourceName: r"):                                           "selects no PF",
	policy("p", "resourceName: r, nicSelector: {vendor: intel}"):             "vendorIDs",
	pluginConfig(`{"resourceName": "r", "selectors": {"pKeys": ["0x1"]}}`):   "no such selector",
	object("sriovnetwork.openshift.io/v1 OVSNetwork", ""):                    "no equivalent of this kind",
	object("v1 Policy", "items: [{kind: SriovNetwork, spec: {vlan: 1}}]"):    "inside another kind",
	"---\n{kind: LIST, items: [{kind: SriovNetwork, spec: {vlan: 1}}]}\n":    `ends in "List"`,
	strings.ToLower(policy("p", "")):                                         "check its apiVersion and kind",
	policy("p", "numVfs: 5"):                                                 "is repeated",
	sharedRDMAPolicy:                                                         "only with an interface",

	definition("red/a", "", "{type: bridge, ipMasq: true, ipam: {type: dhcp}}"): "does not masquerade",
	strings.Replace(pluginConfig(""), "ConfigMap", "Configmap", 1):              "not a ConfigMap",
	policy("p", "resourceName: é, nicSelector: {vendor: 8086}"):                 "not the name of an extended resource",
	pluginConfig(`{,}`): "is not valid JSON",
	definition("red/l", "x/r", "{type: sriov, vlan: 1}") + definition("red/m", "x/r", "{type: sriov, vlan: 2}") +
		definition("red/b", "", bondConfig) + deployment("l,m,b"): "differ in their VLAN",
}

func TestFailures(t *testing.T) {
	good := definition("blue/good", "", "{type: macvlan, master: eth9}")
	for input, want := range failures {
		result := mustConvert(t, defaults(), input+good)
		require.Equal(t, 1, result.Failed, input)
		require.Regexp(t, "not converted: .*"+want, strings.Join(result.Report, "\n"))
		require.Equal(t, "good", objectsOf[resourceapi.ResourceClaimTemplate](t, result,
			"ResourceClaimTemplate")[0].Name)
	}
}

func TestUnrelatedInput(t *testing.T) {
	_, err := Convert(read(t, object("v1 Service", "")), defaults())
	require.ErrorContains(t, err, "check their apiVersion and kind")
}

func TestNamespaceIsolation(t *testing.T) {
	options := defaults()
	options.NamespaceIsolation = true
	result := mustConvert(t, options, macvlan("{type: dhcp}")+
		definition("blue/b", "x/r", "{type: sriov}")+definition("default/c", "x/r", "{type: sriov}"))
	selectors := map[string]string{}
	for _, network := range objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind) {
		selectors[network.Name] = metav1.FormatLabelSelector(network.Spec.NamespaceSelector.AsLabelSelector())
	}
	require.Equal(t, map[string]string{
		"red-a": "kubernetes.io/metadata.name in (red)", "blue-b": "kubernetes.io/metadata.name in (blue)", "c": "<none>",
	}, selectors)
	for _, template := range objectsOf[resourceapi.ResourceClaimTemplate](t, result, "ResourceClaimTemplate") {
		require.Equal(t, template.Name == "c", template.Annotations["networkdriver.cilium.io/all-namespaces"] == "true")
	}
}

// TestEachNodeHasOneConfig checks every combination of labels against the policies' own selectors.
func TestEachNodeHasOneConfig(t *testing.T) {
	selectors := []labels.Set{{"a": "1"}, {"a": "2"}, {"a": "1", "b": ""}, {"c": "1"}, {"b": "2", "c": "1"}}
	var input string
	for i, selector := range selectors {
		text, err := json.Marshal(selector)
		require.NoError(t, err)
		input += policy(fmt.Sprint("p", i),
			fmt.Sprintf("resourceName: r%d, nicSelector: {pfNames: [eth%[1]d]}, nodeSelector: %s", i, text))
	}
	result := mustConvert(t, defaults(), input)
	configs := objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind)
	for n := range 4 * 4 * 4 {
		node := labels.Set{}
		for i, key := range []string{"a", "b", "c"} {
			if choice := n >> (2 * i) & 3; choice < 3 {
				node[key] = []string{"", "1", "2"}[choice]
			}
		}
		var want, got []string
		for i, selector := range selectors {
			if selector.AsSelector().Matches(node) {
				want = append(want, fmt.Sprint("r", i))
			}
		}
		for _, config := range configs {
			selector, err := metav1.LabelSelectorAsSelector(config.Spec.NodeSelector.AsLabelSelector())
			require.NoError(t, err)
			if selector.Matches(node) {
				require.Empty(t, got, "a second ClusterConfig selects %s", node)
				for _, p := range config.Spec.Spec.Pools {
					got = append(got, p.PoolName)
				}
			}
		}
		require.Equal(t, want, got, node)
	}
}

func TestManyNodeSelectors(t *testing.T) {
	policies := func(count int, selector string) (input string) {
		for i := range count {
			input += policy(fmt.Sprint("p", i),
				fmt.Sprintf("resourceName: r, nicSelector: {pfNames: [eth%d]}, nodeSelector: {"+selector+"}", i, i))
		}
		return input
	}
	const node = "---\n{apiVersion: v1, kind: Node, metadata: {labels: {k3: x, k17: x}}}"
	for _, c := range []struct {
		input          string
		node           labels.Set
		configs, pools int
	}{
		{policies(10, "k%d: x"), labels.Set{"k3": "x"}, 10, 1},
		{policies(20, "k%d: x") + node, labels.Set{"k3": "x", "k17": "x"}, 19, 2},
		{policies(1100, "host: n%d") + macvlan("{}"), labels.Set{"host": "n999"}, 1101, 2},
	} {
		result := mustConvert(t, defaults(), c.input)
		configs := objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind)
		require.Equal(t, c.configs, len(configs))
		var pools []int
		for _, config := range configs {
			selector, err := metav1.LabelSelectorAsSelector(config.Spec.NodeSelector.AsLabelSelector())
			require.NoError(t, err)
			if selector.Matches(c.node) {
				pools = append(pools, len(config.Spec.Spec.Pools))
			}
		}
		require.Equal(t, []int{c.pools}, pools)
	}
}

func TestScatteredAllocationsAreAllExcluded(t *testing.T) {
	var offsets []string
	for i := range 200 {
		offsets = append(offsets, fmt.Sprintf(`"%d": {}`, 2+i*i*2))
	}
	result := mustConvert(t, defaults(), macvlan(`{type: whereabouts, range: "fd00::/64"}`)+
		`---
{apiVersion: whereabouts.cni.cncf.io/v1alpha1, kind: IPPool, spec: {range: "fd00::/64", allocations: {`+
		strings.Join(offsets, ",")+"}}}")
	free, err := objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind)[0].Spec.Addresses(0)
	require.NoError(t, err)
	address := func(n int) netip.Addr { return netip.MustParseAddr(fmt.Sprintf("fd00::%x:%x", n>>16, n&0xffff)) }
	for i := range 200 {
		require.False(t, free.Contains(address(2+i*i*2)), i)
	}
	require.True(t, free.Contains(address(1+199*199*2)), "the largest gap stays free")
}

// FuzzConvert requires that whatever the converter prints is valid.
func FuzzConvert(f *testing.F) {
	f.Add(sample(f))
	for _, c := range conversions {
		f.Add(c[0])
	}
	for input := range failures {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, text string) {
		objects, err := manifest.Read([]string{"-"}, strings.NewReader(text))
		if err != nil {
			return
		}
		if result, err := Convert(objects, defaults()); err == nil {
			requireValid(t, result)
		}
	})
}
