// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// outcome is an input with parts of its JSON output, report or summary. "!" marks what must be absent.
type outcome struct {
	input string
	parts []string
}

// requireOutcomes checks inputs that are converted in full.
func requireOutcomes(t *testing.T, cases map[string]outcome) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			result := c.require(t)
			require.Zero(t, result.Failed+result.Incomplete, result.Report)
		})
	}
}

func (c outcome) require(t *testing.T) Result {
	result := mustConvert(t, defaults(), c.input)
	output, err := json.Marshal(result.Objects)
	require.NoError(t, err)
	text := strings.Join(slices.Concat([]string{string(output)}, result.Report, result.Summary), "\n")
	text = strings.ReplaceAll(text, "standard input: ", "")
	for _, want := range c.parts {
		if unwanted, isAbsent := strings.CutPrefix(want, "!"); isAbsent {
			require.NotContains(t, text, unwanted)
		} else {
			require.Contains(t, text, want)
		}
	}
	return result
}

func has(input string, parts ...string) outcome { return outcome{input, parts} }

const (
	sriovNetwork   = "sriovnetwork.openshift.io/v1 SriovNetwork"
	sriovIBNetwork = "sriovnetwork.openshift.io/v1 SriovIBNetwork"
)

func TestInfiniBandGUIDs(t *testing.T) {
	const guids = `"guidRange":{"from":"06:`
	on := func(spec string) string { return policy("p", "resourceName: r, nicSelector: {pfNames: [ib0]}, "+spec) }
	network := object(sriovIBNetwork, "resourceName: r")
	requireOutcomes(t, map[string]outcome{
		"link type":       has(on("linkType: IB"), guids, "give each its own range"),
		"network":         has(on("")+network, guids),
		"RDMA on any":     has(on("isRdma: true"), guids),
		"Ethernet":        has(on("isRdma: true, linkType: eth"), "!GUID"),
		"another vendor":  has(policy("p", "resourceName: r, isRdma: true, nicSelector: {vendor: 8086}"), "!GUID"),
		"Ethernet in use": has(on("isRdma: true")+object(sriovNetwork, "resourceName: r"), "!GUID"),
		"externally managed": has(on("externallyManaged: true, mtu: 4000")+network, guids,
			`"ifaces":[{"ifName":"ib0","vfCount":0}]`),
		"externally managed beside a managed policy": has(
			policy("a", "resourceName: a, linkType: ib, externallyManaged: true, nicSelector: {vendor: 15b3}")+
				policy("b", "resourceName: b, nicSelector: {deviceID: 101b}"),
			`"pfSelectors":[{"deviceIDs":["101b"],"resize":"WhenFree","vfCount":4,"waitForDrain":true},{"vendorIDs":["15b3"]}]`),
		"device plugin": has(pluginConfig(`{"resourceName": "r", "selectors": {"linkTypes": ["infiniband"]}}`),
			"only if it has a GUID", "!"+guids),
	})
}

func TestRouteOverride(t *testing.T) {
	const ipam = "{type: static, addresses: [{address: 10.1.0.5/24, gateway: 10.1.0.1}], " +
		"routes: [{dst: 0.0.0.0/0}, {dst: 10.2.0.0/16}, {dst: 10.3.0.0/16, gw: 0.0.0.0}]}"
	const add = "addroutes: [{dst: 10.9.0.0/16, gw: 10.1.0.1}]"
	override := func(fields string) string { return "{type: route-override, " + fields + "}" }
	requireOutcomes(t, map[string]outcome{
		"DHCP": has(macvlan("{type: dhcp}", override(add))+deployment("a"),
			`"routes":[{"to":"10.9.0.0/16","via":"10.1.0.1"}]`, "will change: "),
		"no next hop": has(
			macvlan("{type: host-local, subnet: 10.1.0.0/24}", override("addroutes: [{dst: 10.9.0.0/16}]"))+deployment("a"),
			`"to":"10.9.0.0/16","via":"0.0.0.0"`, "will start: "),
		"existing routes win": has(
			macvlan(ipam, override("addroutes: [{dst: 10.2.0.0/16, gw: 10.1.0.9}, {dst: 0.0.0.0/0, gw: 10.1.0.9}]")),
			"!10.1.0.9", "has no effect, as with the plugin"),
		"delroutes":    has(macvlan(ipam, override("delroutes: [{dst: 10.2.0.0/16}]")), "!10.2.0.0", `"to":"0.0.0.0/0"`),
		"flushgateway": has(macvlan(ipam, override("flushgateway: true")), "10.2.0.0", "!0.0.0.0/0", "!competes"),
		"flushroutes": has(macvlan(ipam, override(`flushroutes: "true", `+add)),
			`"routes":[{"to":"10.3.0.0/16","via":"0.0.0.0"},{"to":"10.9.0.0/16","via":"10.1.0.1"}]`),
		"flushroutes with DHCP": has(macvlan("{type: dhcp}", override("flushroutes: true")), `!"useRoutes":true`),
		"before sbr":            has(macvlan(ipam, override(add), "{type: sbr}"), "10.9.0.0/16", "sourceRouting"),
		"harmless plugin": has(macvlan("{}", "{type: firewall, backend: iptables}"),
			`not carried: the driver has no equivalent of the plugin "firewall" and its settings backend`),
	})
	for input, want := range map[string]string{
		macvlan(ipam, "{type: sbr}", override(add)):                          "lost: after sbr or vrf",
		macvlan("{type: dhcp}", override("delroutes: [{dst: 10.2.0.0/16}]")): "delroutes: lost: ",
		macvlan("{}", "{type: coordinator, tunePodRoutes: true}"):            `"coordinator" and its settings tunePodRoutes`,
	} {
		result := has(input, want, "ResourceClaimTemplate").require(t)
		require.Equal(t, 1, result.Incomplete, input)
	}
}

func TestPrefixOfResources(t *testing.T) {
	vfs := func(name string) string {
		return policy(name, "resourceName: "+name+", nicSelector: {pfNames: [eth"+name+"]}")
	}
	network := object(sriovNetwork, "resourceName: r")
	requireOutcomes(t, map[string]outcome{
		"from a pod": has(vfs("r")+network+pod("a", "nvidia.com/r: 1", ""), `nad-device":"nvidia.com/r"`, "!openshift.io"),
		"from a definition": has(vfs("r")+definition("red/b", "nvidia.com/r", "{type: sriov}")+network,
			`nad-device":"nvidia.com/r"`, "!openshift.io"),
		"from another resource": has(vfs("r")+vfs("s")+pod("", "nvidia.com/s: 1", ""),
			`"extendedResourceName":"nvidia.com/r"`, "!openshift.io"),
		"of the device plugin": has(pluginConfig(`{"resourceName": "r", "selectors": {"pfNames": ["x"]}}`)+
			definition("red/a", "x.com/r", "{type: sriov}"), `nad-device":"x.com/r"`, "!intel.com"),
		"not from a namesake": has(
			vfs("r")+pluginConfig(`{"resourceName": "r", "selectors": {"pfNames": ["x"]}}`)+pod("", "intel.com/r: 1", ""),
			`nad-device":"openshift.io/r"`, `nad-device":"intel.com/r"`),
		"no pod":            has(vfs("r")+network, "include a pod"),
		"pod without limit": has(vfs("r")+network+pod("a", "", ""), "its pods have no limit", "!include a pod"),
	})
}

func TestSummaryClaimsOnlyWhatWasChecked(t *testing.T) {
	network := macvlan("{}")
	machine := object("kubevirt.io/v1 VirtualMachineInstance", "networks: [{pod: {}}, {multus: {networkName: a}}], "+
		"domain: {devices: {interfaces: [{binding: {name: passt}}, {bridge: {}}]}}")
	registered := func(plugin string) string {
		return object("kubevirt.io/v1 KubeVirt", "configuration: {network: {binding: {passt: {"+plugin+"}}}}")
	}
	chart := func(sysctl string) string {
		return object("helm.toolkit.fluxcd.io/v2 HelmRelease", "values: {podAnnotations: {k8s.v1.cni.cncf.io/networks: a}, "+
			"podSecurityContext: {sysctls: [{name: net.ipv4.conf.net1."+sysctl+", value: '1'}]}}")
	}
	oneMAC := func(master string) string {
		return definition("red/a", "", "{type: macvlan, master: eth1.10}") +
			definition("red/b", "", "{type: macvlan, master: "+master+"}") +
			deployment(`[{"name": "a", "mac": "02:00:00:00:00:01"}, {"name": "b", "mac": "02:00:00:00:00:01"}]`)
	}
	requireOutcomes(t, map[string]outcome{
		"unknown binding": has(network+machine, "may start: ", "if its binding passt has a"),
		"binding with a CNI plugin": has(network+machine+registered("networkAttachmentDefinition: default/passt"),
			"will not start: ", `its binding "passt"`),
		"binding without one":   has(network+machine+registered("domainAttachmentType: tap"), "!may start", "!will not start: "),
		"chart":                 has(network+chart("arp_filter"), "may start: ", "only its annotation and sysctls"),
		"chart with bad sysctl": has(network+chart("mc_forwarding"), "will not start: ", "mc_forwarding"),
		"one MAC in two VLANs":  has(oneMAC("eth1.20"), "will start: "),
		"one MAC in one VLAN":   has(oneMAC("eth1.10"), "will not start: ", "twice in one VLAN"),
		"scheduler":             has(network+pod("a", "", "schedulerName: volcano"), "may start: ", "volcano must support"),
		"default scheduler":     has(network+pod("a", "", "schedulerName: default-scheduler"), "will start: "),
		"sandboxed runtime":     has(network+pod("a", "", "runtimeClassName: kata-qemu"), "may start: ", "sandboxed"),
		"Rook": has(network+object("ceph.rook.io/v1 CephCluster", "network: {provider: multus, selectors: {public: a, cluster: b}}"),
			"may start: CephCluster red/a (public network)", "will not start: CephCluster red/a (cluster network)", "!Other objects"),
		"other references": has(network+object("longhorn.io/v1beta2 Setting", "value: red/a")+object("v1 Service", "app: a"),
			"Setting red/a: it names the network red/a", "Other objects are ignored: 1 Service."),
	})
}

func TestReport(t *testing.T) {
	nicPolicy := object("mellanox.com/v1alpha1 NicClusterPolicy",
		"ofedDriver: {image: x}, sriovDevicePlugin: {image: x}, secondaryNetwork: {multus: {image: x}}")
	requireOutcomes(t, map[string]outcome{
		"change of a network": has(macvlan("{type: dhcp}")+deployment("a"),
			"will change: Deployment red/d\n    network a: spec.config.plugins[0].ipam.type: changed: the agent is the DHCP client"),
		"change of a resource": has(pluginConfig(`{"resourceName": "r", "selectors": {"pfNames": ["x"]}}`)+
			definition("red/a", "intel.com/r", "{type: sriov}")+deployment("a"),
			"\n    resource intel.com/r: selectors[0]: changed: without drivers"),
		"advice is apart": has(definition("red/a", "", "{cniVersion: 1.0.0, name: n, type: macvlan, master: eth1}"),
			"\nGeneral advice:\n  ", "!not carried", "!cniVersion"),
		"VFs keep their default": has(policy("p", "resourceName: r, nicSelector: {vendor: 8086}"), "!podCapabilities"),
		"sections to remove": has(nicPolicy, "spec.secondaryNetwork: remove this section",
			"spec.sriovDevicePlugin: remove this section", "!spec.ofedDriver", "!spec.nvIpam"),
	})
}

func TestDefaultPoolOfNVIPAM(t *testing.T) {
	pool := object("nv-ipam.nvidia.com/v1alpha1 IPPool", "subnet: 10.0.0.0/24")
	named := func(name, fields string) string {
		return definition(name, "", "{type: macvlan, master: eth1, "+fields+"}") + pool
	}
	requireOutcomes(t, map[string]outcome{
		"name of the definition":    has(named("red/a", "ipam: {type: nv-ipam}"), `"cidr":"10.0.0.0/24"`),
		"name in the configuration": has(named("red/b", "name: a, ipam: {type: nv-ipam}"), `"network":"red-b"`),
	})
	has(named("red/a", "name: b, ipam: {type: nv-ipam}"), `no valid IPPool "b"`).require(t)
	has(named("red/a", "ipam: {type: nv-ipam, forcePoolName: true}"), "poolName: is missing").require(t)
}

func TestHostDeviceOnVirtualInterface(t *testing.T) {
	device := func(fields string) string { return definition("red/a", "", "{type: host-device, device: "+fields+"}") }
	requireOutcomes(t, map[string]outcome{
		"VLAN": has(device("ens9.310")+deployment("a"), `"parentIfNames":["ens9"]`, `"vlan":310`, "will change: ",
			"in place of ens9.310 itself", "!netdev"),
		"NIC": has(device("brcm0"), `"ifNames":["brcm0"]`),
	})
	for _, fields := range []string{"bond0", "br-ex", "dummy1", "ib0.8005", "eth1.10.20", "eth1.10, useInterfaceNetwork: true"} {
		require.Equal(t, 1, has(device(fields), "the name of a virtual interface").require(t).Failed, fields)
	}
}
