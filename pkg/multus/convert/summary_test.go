// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func pod(networks, limits, spec string) string {
	return "---\n{kind: Pod, metadata: {name: p, namespace: red, annotations: {k8s.v1.cni.cncf.io/networks: '" +
		networks +
		"'}}, spec: {containers: [{name: c, resources: {limits: {" + limits + "}}}], " + spec + "}}\n"
}

func TestSummary(t *testing.T) {
	const starts, changes, stops = "will start", "will change", "will not start"
	withIP := func(more string) string { return deployment(`[{"name": "a", "ips": ["10.1.0.5/24"]` + more + `}]`) }
	vfs := policy("p", "resourceName: r, nicSelector: {vendor: 15b3}")
	for name, c := range map[string]struct{ input, verdict, text string }{
		"dead key": {
			macvlan("{type: static}") + withIP(`, "gateway": ["10.1.0.1"]`), starts, `"gateway" has no effect`,
		},
		"ips without IPAM":        {macvlan("{}") + withIP(""), starts, `"ips" has no effect`},
		"route to the own subnet": {macvlan("{type: static, routes: [{dst: 10.1.0.0/24}]}") + withIP(""), starts, ""},
		"empty default-route": {
			macvlan("{type: static, routes: [{dst: 0.0.0.0/0, gw: 10.1.0.1}]}") + withIP(`, "default-route": []`),
			changes, "clusterCIDRs",
		},
		"default-route with DHCP": {
			macvlan("{type: dhcp}") + deployment(`[{"name": "a", "default-route": []}]`), changes, "clusterCIDRs",
		},
		"gateway with DHCP": {
			macvlan("{type: dhcp}") + deployment(`[{"name": "a", "default-route": ["10.1.0.1"]}]`), changes,
			"clusterCIDRs",
		},
		"static IP on a trusted VF": {
			vfs + definition("red/a", "x/r", "{type: sriov, trust: 'on', ipam: {type: static}}") + withIP(""), starts,
			"",
		},
		"definition without a namespace": {
			definition("/a", "", "{type: macvlan, master: eth1}") + deployment("net/a"), starts,
			"apply its template in net",
		},
		"the pod's prefix": {
			vfs + object("sriovnetwork.openshift.io/v1 SriovNetwork", "resourceName: r") +
				pod("a", "nvidia.com/r: 1", ""),
			starts, `resourceName":"nvidia.com/r"`,
		},
		"limit without a network": {vfs + pod("", "rdma/r: 1", ""), changes, `"extendedResourceName":"rdma/r"`},
		"shared RDMA": {
			sharedRDMAPolicy + object("mellanox.com/v1alpha1 MacvlanNetwork", "master: eth1") +
				pod("default/a", "rdma/r: 1", ""),
			changes, `"mode":"bridge","rdma":true`,
		},
		"virtual machine": {
			macvlan("{}") + object("kubevirt.io/v1 VirtualMachineInstance",
				"domain: {}, networks: [{pod: {}}, {multus: {networkName: a}}]"), changes, "cannot work on macvlan",
		},
		"missing network":    {macvlan("{}") + deployment("b"), stops, "lacks its network red/b"},
		"failed network":     {macvlan("{type: antrea}") + deployment("a"), stops, "red/a is not converted"},
		"refused annotation": {withIP(`, "cni-args": {"mtu": 1}`), stops, "the webhook will refuse"},
		"too many devices": {
			vfs + definition("red/a", "x/r", "{type: sriov}") + pod("a", "x/r: 2", ""), stops, "requests 2",
		},
		"host network": {vfs + pod("", "x/r: 1", "hostNetwork: true"), stops, "hostNetwork"},
		"late sysctl": {
			macvlan("{}") + pod("a", "", "securityContext: {sysctls: [{name: net.ipv4.neigh.net1.locktime, value: 1}]}"),
			stops, "init container",
		},
		"excluded address": {
			macvlan("{type: whereabouts, range: 10.1.0.0/24, exclude: [10.1.0.5/32]}") + withIP(""), stops,
			"the agent will refuse",
		},
	} {
		t.Run(name, func(t *testing.T) {
			result := mustConvert(t, defaults(), c.input)
			require.Greater(t, len(result.Summary), 1)
			require.Contains(t, result.Summary[1], c.verdict+": ")
			require.Equal(t, c.verdict == stops, result.Stopped == 1)
			output, err := json.Marshal(result.Objects)
			require.NoError(t, err)
			require.Contains(t, fmt.Sprint(string(output), result.Report, result.Summary), c.text)
		})
	}
}
