// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// lanTemplate is that of a pod on the network lan.
const lanTemplate = "{metadata: {annotations: {k8s.v1.cni.cncf.io/networks: lan}}, spec: {containers: [{name: app}]}}"

func ownerOf(kind, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: example.com/v1, kind: %s, metadata: {namespace: ns, name: %s}, spec: %s}\n",
		kind, name, strings.ReplaceAll(spec, "POD", lanTemplate))
}

func textOf(result Result) string {
	return strings.Join(slices.Concat(result.Summary, result.Report), "\n")
}

func TestPodsOfJobs(t *testing.T) {
	lan := definition("ns/lan", "", `{type: macvlan, master: eth1,
  ipam: {type: host-local, subnet: 192.0.2.0/24, rangeStart: 192.0.2.10, rangeEnd: 192.0.2.13}}`)
	for spec, pods := range map[string]int{
		"{mpiReplicaSpecs: {Worker: {replicas: 4, template: POD}}}":                                4,
		"{mpiReplicaSpecs: {Launcher: {template: POD}, Worker: {replicas: 4, template: POD}}}":     5,
		"{replicas: 2, leaderWorkerTemplate: {size: 4, leaderTemplate: POD, workerTemplate: POD}}": 8,
		"{replicas: 2, leaderWorkerTemplate: {size: 3, workerTemplate: POD}}":                      6,
		"{replicatedJobs: [{replicas: 3, template: {spec: {parallelism: 3, template: POD}}}]}":     9,
		"{workerGroupSpecs: [{groupName: a, replicas: 5, numOfHosts: 2, template: POD}]}":          10,
	} {
		result := mustConvert(t, defaults(), lan+ownerOf("Training", "job", spec))
		if pods <= 4 {
			require.Zero(t, result.Stopped, spec)
			continue
		}
		require.Equal(t, strings.Count(spec, "POD"), result.Stopped, spec)
		require.Contains(t, textOf(result), fmt.Sprintf("its %d pods share 4 addresses", pods), spec)
		require.Equal(t, result.Summary, slices.Compact(slices.Clone(result.Summary)), spec)
	}
}

func TestAdditionalNetworks(t *testing.T) {
	result := mustConvert(t, defaults(), `{apiVersion: operator.openshift.io/v1, kind: Network, metadata: {name: cluster},
  spec: {clusterNetwork: [{cidr: 10.128.0.0/14}], additionalNetworks: [{name: simple, type: SimpleMacvlan},
    {name: lan, namespace: ns, type: Raw, rawCNIConfig: '{"type": "macvlan", "master": "eth1"}'}]}}
`+ownerOf("Deployment", "app", "{template: POD}"))
	require.Contains(t, textOf(result), "will start: standard input: Deployment ns/app")
	require.Equal(t, 1, result.Failed)
	require.Contains(t, textOf(result), "default/simple: not converted: type: the converter reads only Raw; include the")
}

func TestNodeSlices(t *testing.T) {
	networkOf := func(plugin string) v2alpha1.CiliumNetworkDriverNetworkSpec {
		result := mustConvert(t, defaults(), definition("ns/lan", "",
			"{"+plugin+", master: eth1, ipam: {type: whereabouts, range: 198.51.100.0/24, node_slice_size: /28,"+
				"routes: [{dst: 198.51.100.0/24}]}}"))
		require.Contains(t, textOf(result), "node_slice_size: changed: ")
		return objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind)[0].Spec
	}
	routed := networkOf("type: ipvlan, mode: l3")
	require.Equal(t, &v2alpha1.SubnetPerNode{PrefixLength: 28}, routed.Subnets[0].PerNode)
	require.Equal(t, []v2alpha1.NetworkRoute{{To: "198.51.100.0/24", Via: "0.0.0.0", Metric: 1}}, routed.Routes)
	require.Nil(t, networkOf("type: macvlan").Subnets[0].PerNode, "its pods reach all slices on the link")
}

func TestNodeSlicesOfALiveDefinition(t *testing.T) {
	input := definition("ns/lan", "",
		"{type: ipvlan, mode: l3, master: eth1, ipam: {type: whereabouts, range: 198.51.100.0/24, node_slice_size: /28}}")
	converted := mustConvert(t, defaults(), input)
	d, err := NewDefinition(read(t, input)[0], objectsOf[resourceapi.DeviceClass](t, converted, "DeviceClass"), defaults())
	require.NoError(t, err)
	require.False(t, d.Network.HasPerNodeSubnets())
	network := objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, converted, v2alpha1.NetworkKind)[0]
	require.Equal(t, network.Spec.Subnets, d.Sliced.Network.Subnets)
}

func TestRequestedOptions(t *testing.T) {
	for option, want := range map[string]string{"121": "", "routers": "", "33": "not carried", "6": "ignored"} {
		result := mustConvert(t, defaults(), definition("ns/lan", "",
			`{type: macvlan, master: eth1, ipam: {type: dhcp, request: [{option: "`+option+`"}]}}`))
		if want == "" {
			require.NotContains(t, textOf(result), "request", option)
		} else {
			require.Contains(t, textOf(result), "option: "+want, option)
		}
	}
}

func TestModuleIsNamedOnce(t *testing.T) {
	policy := `{apiVersion: sriovnetwork.openshift.io/v1, kind: SriovNetworkNodePolicy, metadata: {name: p},
  spec: {resourceName: fast, nicSelector: {pfNames: [eth2]}, numVfs: 2, deviceType: vfio-pci}}
` + definition("ns/lan", "openshift.io/fast", "{type: sriov}")
	require.Contains(t, strings.Join(mustConvert(t, defaults(), policy).Report, "\n"), loadModule)

	result := mustConvert(t, defaults(), policy+ownerOf("VirtualMachine", "vm", `{template: {spec: {
  domain: {devices: {interfaces: [{name: a, sriov: {}}]}}, networks: [{name: a, multus: {networkName: lan}}]}}}`))
	require.Contains(t, strings.Join(result.Summary, "\n"), loadModule)
	require.Equal(t, 1, strings.Count(textOf(result), loadModule))
}

func TestRepeatedLines(t *testing.T) {
	const config = "{type: macvlan, master: eth1, ipam: {type: dhcp}}"
	input := definition("ns/lan", "", config)
	for _, name := range []string{"app", "other"} {
		input += ownerOf("Deployment", name, "{template: POD}")
	}
	result := mustConvert(t, defaults(), input)
	require.Equal(t, 1, strings.Count(textOf(result), "the agent is the DHCP client"))
	require.Contains(t, textOf(result), "Deployment ns/other; see [1]")

	result = mustConvert(t, defaults(), definition("ns/lan", "", config)+definition("ns/other", "", config))
	require.Equal(t, 1, strings.Count(textOf(result), "the agent is the DHCP client"))
	require.Contains(t, result.Report, "  the same for standard input: NetworkAttachmentDefinition ns/other")
}
