// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func cidrPool(name, fields string) string {
	return "\n---\n{apiVersion: nv-ipam.nvidia.com/v1alpha1, kind: CIDRPool, metadata: {name: " + name + "}, " + fields + "}"
}

func TestCIDRPool(t *testing.T) {
	result := mustConvert(t, defaults(), macvlan("{type: nv-ipam, poolType: cidrpool, poolName: 'four,six'}", "{type: sbr}")+
		deployment(`[{"name": "a", "default-route": []}]`)+
		cidrPool("four", `spec: {cidr: 10.4.0.0/16, perNodeNetworkPrefix: 31, gatewayIndex: 0,
  routes: [{dst: 10.4.0.0/16}, {dst: 10.0.0.0/12}],
  staticAllocations: [{nodeName: b, prefix: 10.4.9.0/31, gateway: 10.4.9.1}, {prefix: 10.4.0.0/31}]},
  status: {allocations: [{nodeName: a, prefix: 10.4.0.6/31, gateway: 10.4.0.6}]}`)+
		cidrPool("six", `spec: {cidr: "fd00::/48", perNodeNetworkPrefix: 64, gatewayIndex: 1, defaultGateway: true,
  perNodeExclusions: [{startIndex: 0, endIndex: 3}], staticAllocations: [{nodeName: a, prefix: "fd00:0:0:7::/64"}]}`))
	require.Zero(t, result.Failed, result.Report)
	requireValid(t, result)
	require.Contains(t, result.Summary[0], "0 will not start")
	require.NotContains(t, strings.Join(result.Report, "\n"), "not carried")

	var want v2alpha1.CiliumNetworkDriverNetworkSpec
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
subnets:
- {cidr: 10.4.0.0/16, exclude: [10.4.0.0/31], perNode: {prefixLength: 31, gatewayOffset: 0}}
- {cidr: "fd00::/48", perNode: {prefixLength: 64, gatewayOffset: 1, excludeOffsets: [{from: 0, to: 3}]}}
routes: [{to: 10.0.0.0/12}, {to: "::/0"}, {to: 0.0.0.0/0}]`), &want))
	network := objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind)[0]
	require.Equal(t, want.Subnets, network.Spec.Subnets)
	require.Equal(t, want.Routes, network.Spec.Routes)
	prefixes := map[string][]v2alpha1.NodePrefix{}
	for _, set := range objectsOf[v2alpha1.CiliumNetworkDriverPrefixSet](t, result, v2alpha1.PrefixSetKind) {
		prefixes[set.Name] = set.Spec.Prefixes
	}
	require.Equal(t, map[string][]v2alpha1.NodePrefix{
		network.Name + ".a": {{CIDR: "10.4.0.6/31", Gateway: "10.4.0.6"}, {CIDR: "fd00:0:0:7::/64"}},
		network.Name + ".b": {{CIDR: "10.4.9.0/31", Gateway: "10.4.9.1"}},
	}, prefixes)
}

func TestCIDRPoolReport(t *testing.T) {
	alone := mustConvert(t, defaults(), cidrPool("p", "spec: {cidr: 10.4.0.0/16, perNodeNetworkPrefix: 24}"))
	require.Contains(t, alone.Report[0], "no network of the input names this pool")

	const static = "24, staticAllocations: [{nodeName: a, prefix: 10.4.1.0/24}, "
	for fields, message := range map[string]string{
		"32":                  "perNodeNetworkPrefix: must be 16 to 31",
		"31, gatewayIndex: 2": "too small for gatewayOffset 2",
		"24, gatewayIndex: 1": "pods also get a route to 10.4.0.0/16",
		static + "{nodeName: b, prefix: 10.4.1.0/24}]": "node a has 10.4.1.0/24 already",
		static + "{nodeName: b, prefix: 10.5.1.0/24}]": "is not a /24 in 10.4.0.0/16",
		static + "{nodeName: B, prefix: 10.4.2.0/24}]": "is not the name of a node",
	} {
		result, err := Convert(read(t, macvlan("{type: nv-ipam, poolType: CIDRPool, poolName: p}")+
			cidrPool("p", "spec: {cidr: 10.4.0.0/16, perNodeNetworkPrefix: "+fields+"}")), defaults())
		require.NoError(t, err)
		require.Contains(t, strings.Join(result.Report, "\n"), message)
	}
}
