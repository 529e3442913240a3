// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusals(t *testing.T) {
	const starts, changes, may, stops = "will start: ", "will change: ", "may start: ", "will not start: "
	on := func(fields string) string { return definition("red/a", "", "{"+fields+"}") + deployment("a") }
	state := func(links string) string {
		return "---\n{apiVersion: nmstate.io/v1beta1, kind: NodeNetworkState, metadata: {name: n}, status: {currentState: " +
			"{interfaces: [{name: eth0, type: ethernet}, " + links + "], " +
			"routes: {running: [{destination: 0.0.0.0/0, next-hop-interface: eth0}]}}}}\n"
	}
	node := func(version string) string {
		return "---\n{apiVersion: v1, kind: Node, metadata: {name: n}, status: {addresses: [{address: 10.1.0.2}], " +
			"nodeInfo: {kubeletVersion: " + version + "}}}\n"
	}
	const onEth1, ipvlan, device = "type: macvlan, master: eth1", "type: ipvlan, master: ", "type: host-device, device: "
	vfs := func(more string) string { return policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}, "+more) }
	vf := definition("red/a", "openshift.io/r", "{type: sriov}")
	exclusive := object("sriovnetwork.openshift.io/v1 SriovNetworkPoolConfig", "rdmaMode: exclusive")
	shared := sharedRDMAPolicy + macvlan("{}") + pod("a", "rdma/r: 4, nvidia.com/gpu: 4", "")
	strict := strings.Replace(macvlan("{}"), "annotations: {", "annotations: {networkdriver.cilium.io/policy: Strict, ", 1)
	bond := func(mode string) string {
		return vfs("") + vf + definition("red/b", "", strings.Replace(bondConfig, "active-backup", mode, 1)) +
			deployment("a@net1,a@net2,b@bond0")
	}
	requireOutcomes(t, map[string]outcome{
		"a VF as the parent":      has(on("type: macvlan, master: ens1f0v3"), may, "a VF; use its PF"),
		"a VF in a state":         has(on("type: macvlan, master: eno1v3")+state("{name: eno1v3, type: ethernet}"), stops),
		"a VLAN with a VF's name": has(on("type: macvlan, master: eno1v3")+state("{name: eno1v3, type: vlan}"), may),
		"a PF as the parent":      has(on("type: macvlan, master: ens1f0np0"), starts),
		"a macvlan as the parent": has(on("type: macvlan, master: macvlan0"), may, "the NIC below it"),
		"a tunnel as the parent":  has(on("type: macvlan, master: wg0"), may, "no Ethernet"),
		"a tunnel in a state":     has(on("type: macvlan, master: wg0")+state("{name: wg0, type: other}"), may, "no Ethernet"),
		"an alias of Talos":       has(on("type: macvlan, master: ethSel0.40"), starts, "!keep-master"),
		"a usable parent":         has(on(onEth1)+state("{name: eth1, mtu: 1500}"), starts),
		"a parent on some nodes":  has(on(onEth1)+state("{name: eth1}")+state(""), starts),
		"a parent on no node":     has(on(onEth1)+state(""), may, "check its name"),
		"a port as the parent":    has(on(onEth1)+state("{name: eth1, controller: bond0}"), stops, "a port of bond0"),
		"a port on some nodes":    has(on(onEth1)+state("{name: eth1, controller: b}")+state("{name: eth1}"), may, "on some"),
		"a macvlan by its type":   has(on(onEth1)+state("{name: eth1, type: mac-vlan}"), stops),
		"a small MTU":             has(on(onEth1+", mtu: 9000")+state("{name: eth1, mtu: 1500}"), stops, "the MTU 1500"),
		"one VLAN twice":          has(on("type: vlan, master: eth1.5, vlanId: 5"), stops, "in VLAN 5 already"),
		"a bridge of OVS":         has(on("type: bridge, bridge: br0")+state("{name: br0, type: ovs-bridge}"), stops),
		"a bridge to create":      has(on("type: bridge, bridge: br0")+state(""), starts),

		"ipvlan on any NIC":     has(on(ipvlan+"eth0"), starts),
		"a loosened ipvlan":     has(on(ipvlan+"eth0, ipam: {type: static}"), may, "use macvlan"),
		"L3 on the node's":      has(on(ipvlan+"eth0, mode: l3")+state(""), stops, "default route", "use the mode l2"),
		"ipvlan on the node's":  has(on(ipvlan+"eth0")+state(""), starts),
		"ipvlan on a spare NIC": has(on(ipvlan+"eth1")+state("{name: eth1}"), starts),
		"ipvlan beside a Node IP": has(on(ipvlan+"eth1, mode: l3")+state("{name: eth1, ipv4: {address: [{ip: 10.1.0.2}]}}")+
			node("v1.36.0"), stops),
		"ipvlan on a VLAN": has(on(ipvlan+"eth1.5, ipam: {type: whereabouts, range: 10.2.0.0/24}")+
			node("v1.36.0"), starts),
		"ipvlan on the node's VLAN": has(on(ipvlan+"eth1.5, mode: l3, ipam: {type: whereabouts, range: 10.1.0.0/24}")+
			node("v1.36.0"), may),
		"DHCP in the mode L3": has(on(ipvlan+"eth1, mode: l3, ipam: {type: dhcp}"), stops, "use l2"),
		"DHCP on InfiniBand":  has(on("type: ipoib, master: ib0, ipam: {type: dhcp}"), stops, "only on Ethernet"),
		"a Node's address": has(macvlan("{type: static}")+deployment(`[{"name": "a", "ips": ["10.1.0.2/24"]}]`)+
			node("v1.36.0"), may, "choose another"),

		"a spare NIC":      has(on(device+"eth1")+state("{name: eth1, type: ethernet}"), starts),
		"the node's NIC":   has(on(device+"eth0")+state(""), stops, "the node's own network"),
		"a PF with VFs":    has(on(device+"eth1")+vfs(""), stops, "has the VFs of"),
		"a parent":         has(on(device+"eth1")+definition("red/b", "", "{"+onEth1+"}"), stops, "the parent of another"),
		"one device twice": has(definition("red/a", "", "{"+device+"eth1}")+deployment("a,a"), stops, "twice"),

		"RDMA in the default mode":   has(vfs("isRdma: true")+vf+deployment("a"), may, "netns_mode=0"),
		"RDMA in the exclusive mode": has(vfs("isRdma: true")+vf+deployment("a")+exclusive, starts),
		"shared RDMA of any count":   has(shared, changes),
		"shared and exclusive RDMA":  has(shared+exclusive, may, "cannot share"),
		"a bond on one PF":           has(bond("balance-xor"), may, "two members of one PF"),
		"a backup on one PF":         has(bond("active-backup"), changes),
		"Strict with NET_RAW":        has(strict+deployment("a"), stops, "drop them"),
		"Strict with a prefix": has(strict+strings.Replace(deployment("a"), "{name: c}",
			"{name: c, securityContext: {capabilities: {drop: [CAP_NET_RAW]}}}", 1), stops),
		"Strict without NET_RAW": has(strict+strings.Replace(deployment("a"), "{name: c}",
			"{name: c, securityContext: {capabilities: {drop: [ALL]}}}", 1), "0 will not start"),

		"the pool's nodes":  has(vfs("nodeSelector: {k: a}")+vf+pod("a", "", "nodeSelector: {k: a}"), starts),
		"other nodes":       has(vfs("nodeSelector: {k: a}")+vf+pod("a", "", "nodeSelector: {k: b}"), stops, "excludes"),
		"a limit with gate": has(vfs("")+pod("", "openshift.io/r: 1", "")+node("v1.36.1"), changes),
		"a limit without":   has(vfs("")+pod("", "openshift.io/r: 1", "")+node("v1.35.2+k3s1"), may, "off by default"),
		"a static pod": has(macvlan("{}")+strings.Replace(pod("a", "", ""), "annotations: {",
			"annotations: {kubernetes.io/config.mirror: x, ", 1), stops, "static pod"),
	})

	options := defaults()
	options.DefaultMaster = "eth0"
	const admin = "{capabilities: {add: [NET_ADMIN]}}"
	for name, c := range map[string]struct {
		input, capabilities string
		stopped             int
	}{
		"the default master": {on("type: ipvlan"), "NetRaw", 0},
		"a privileged pod":   {withContext(on("type: ipvlan"), "{privileged: true}"), "NetRaw", 0},
		"NET_ADMIN":          {withContext(on("type: ipvlan"), admin), "NetRaw", 1},
		"the node's NIC":     {withContext(on(ipvlan+"eth0"), admin) + state(""), "NetRaw", 1},
		"the mode L3":        {on("type: ipvlan, mode: l3"), "NetRaw", 1},
		"a spare NIC":        {withContext(on(ipvlan+"eth1"), admin) + state("{name: eth1}"), "NetAdmin", 0},
	} {
		result := mustConvert(t, options, c.input)
		require.Equal(t, c.stopped, result.Stopped, "%s: %s", name, result.Report)
		objects, err := json.Marshal(result.Objects)
		require.NoError(t, err)
		require.Contains(t, string(objects), `"podCapabilities":"`+c.capabilities, name)
	}
}
