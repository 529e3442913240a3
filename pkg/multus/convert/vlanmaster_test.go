// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

func TestVLANMasters(t *testing.T) {
	const split, kept = `"parentIfNames":["lan"]`, `"parentIfNames":["lan.50"]`
	on := func(name, fields string) string { return definition("red/"+name, "", "{"+fields+"}") }
	macvlan := on("a", "type: macvlan, master: lan.50") + deployment("a")
	ipvlan := on("b", "type: ipvlan, master: lan.50")
	state := func(lower string) string {
		return "\n---\n{apiVersion: nmstate.io/v1beta1, kind: NodeNetworkState, metadata: {name: node1}, " +
			"status: {currentState: {interfaces: [{name: lan.50}, {name: " + lower + "}]}}}"
	}
	config := func(fields string) string {
		return "\n---\n{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNodeConfig, metadata: {name: node1}, " + fields + "}"
	}
	lacksLAN := func(candidates ...string) string {
		return config(fmt.Sprintf("status: {conditions: [{message: 'ifName: lan is not an interface of the node %s'}]}",
			device.Candidates(candidates)))
	}
	const onLAN = "spec: {deviceManagerConfigs: {ipvlan: {parents: [{ifName: lan}]}}}"
	requireOutcomes(t, map[string]outcome{
		"a working ipvlan":     has(ipvlan+config(onLAN), split),
		"a refused ipvlan":     has(ipvlan+config(onLAN+", status: {conditions: [{message: 'ipvlan.parents[0].ifName'}]}"), kept),
		"by default":           has(macvlan, split, `"vlan":50`, "will start: ", "!--keep-master"),
		"ipvlan":               has(ipvlan+deployment("b"), kept, `!"vlan":50`, "!--keep-master", "0 will not start"),
		"a lower link":         has(macvlan+state("lan"), split),
		"no lower link":        has(macvlan+state("eno1"), kept, "no link called lan"),
		"the agent's report":   has(macvlan+lacksLAN("eno1", "lan.50"), kept),
		"a node without both":  has(macvlan+lacksLAN("eno1"), split),
		"an existing parent":   has(macvlan+config("spec: {deviceManagerConfigs: {macvlan: {parents: [{ifName: lan.50}]}}}"), kept),
		"two VLANs, two forms": has(ipvlan+on("a", "type: vlan, master: lan, vlanId: 51"), split, kept, "!not converted"),
		"no master":            has(on("a", "type: macvlan"), `"parentIfNames":["default"]`),
	})

	options := defaults()
	options.KeepMasters = []string{"lan.50", "lan.5"}
	result := mustConvert(t, options, macvlan)
	configs := objectsOf[v2alpha1.CiliumNetworkDriverClusterConfig](t, result, v2alpha1.ClusterConfigKind)
	require.Equal(t, []string{"lan.50"}, configs[0].Spec.Spec.Pools[0].Filter.ParentIfNames)
	require.Contains(t, result.Summary[0], "1 will start,")
	require.Contains(t, result.Report, `--keep-master: ignored: no definition has the master "lan.5"`)
}

func TestPodAsGateway(t *testing.T) {
	input := func(first string) string {
		const bridge = "{type: bridge, bridge: br0, ipam: {type: whereabouts, range: 10.5.0.0/24, "
		return definition("red/vpn", "", bridge+"range_start: "+first+", range_end: 10.5.0.254}}") +
			definition("red/a", "", bridge+"range_start: 10.5.0.1, range_end: 10.5.0.100, gateway: 10.5.0.254}}")
	}
	requireOutcomes(t, map[string]outcome{
		"the gateway": has(input("10.5.0.254")+deployment("vpn"), "will start: ", "!conflict"),
		"a client":    has(input("10.5.0.254")+deployment("a"), "will start: "),
		"a larger range": has(input("10.5.0.250")+deployment("vpn"), "will change: ", "make it the whole range",
			`"exclude":["10.5.0.254"]`),
		"a chosen gateway": has(input("10.5.0.254")+deployment(`[{"name": "vpn", "ips": ["10.5.0.254/24"]}]`)+deployment("a"),
			"2 will start,"),
	})
}
