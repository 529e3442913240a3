// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPoolMustGetADevice(t *testing.T) {
	const starts, changes, may, stops = "!0 will start,", "will change: ", "may start: ", "will not start: "
	user := func(resource string) string {
		return definition("red/a", resource, "{type: sriov}") + pod("a", resource+": 1", "")
	}
	plugin := func(selectors string) string {
		return pluginConfig(`{"resourceName": "r", "selectors": {` + selectors + `}}`)
	}
	of := func(name, nics, count string) string {
		return strings.Replace(policy(name, "resourceName: "+name+", nicSelector: {"+nics+"}"), "numVfs: 4", "numVfs: "+count, 1)
	}
	const both, first = "rootDevices: ['0000:03:00.0', '0000:04:00.0']", "rootDevices: ['03:00.0']"
	limit := pod("", "intel.com/r: 1", "")
	one := user("openshift.io/one")
	requireOutcomes(t, map[string]outcome{
		"a cloud NIC for DPDK": has(plugin(`"vendors": ["1d0f"], "drivers": ["vfio-pci"]`)+limit, may, "needs an IOMMU"),
		"a cloud NIC on UIO":   has(plugin(`"vendors": ["1d0f"], "drivers": ["igb_uio"]`)+limit, stops, "shows no PF"),
		"bound virtio":         has(plugin(`"vendors": ["1af4"], "drivers": ["vfio-pci"]`)+limit, "will not start", "with pciAddrs"),
		"both drivers":         has(plugin(`"drivers": ["ena", "vfio-pci"]`)+limit, may, "list only vfio-pci", "!allowVFIO"),
		"a cloud NIC as it is": has(plugin(`"vendors": ["1d0f"], "drivers": ["ena"]`)+limit, changes, "!PF"),
		"another vendor":       has(plugin(`"vendors": ["8086"], "drivers": ["igb_uio"]`)+limit, may, "needs their PF"),
		"a port for DPDK": has(plugin(`"drivers": ["vfio-pci"]`)+limit, may, `"allowVFIO":true`,
			`"deviceManagers":["sr-iov","netdev"]`, "!interface"),
		"VFs for DPDK":        has(plugin(`"drivers": ["vfio-pci"]`)+user("intel.com/r"), starts, "!allowVFIO"),
		"a named PF":          has(plugin(`"pfNames": ["eth1"], "drivers": ["vfio-pci"]`)+limit, starts),
		"a user of sriov-cni": has(plugin(`"vendors": ["8086"], "drivers": ["iavf"]`)+user("intel.com/r"), starts),
		"no PCI driver":       has(plugin(`"drivers": ["mlx5_ib"]`)+user("intel.com/r"), stops),

		"a wider pool first": has(of("all", both, "2")+of("one", first, "4")+one, stops,
			"resource openshift.io/all gets all devices of openshift.io/one"),
		"a wider pool without VFIO": has(pluginConfig(`{"resourceName": "a", "selectors": {"vendors": ["8086"]}}, `+
			`{"resourceName": "r", "selectors": {"vendors": ["8086"], "drivers": ["vfio-pci"]}}`)+limit, may,
			"may get the devices of", "!gets all devices"),
		"a wider pool second": has(of("wide", both, "4")+of("one", first, "4")+one, starts),
		"a part of the devices": has(of("a", first, "4")+of("one", both, "4")+one, may,
			"resource openshift.io/a may get the devices of openshift.io/one"),
		"a wider pool on some nodes": has(policy("all", "resourceName: all, nodeSelector: {a: b}, nicSelector: {"+both+"}")+
			of("one", first, "4")+one, may, "on some nodes, resource openshift.io/all gets all"),
		"equal selectors":   has(of("a", first, "4")+of("one", first, "4")+one, stops),
		"separate VFs":      has(of("a", "pfNames: ['eth1#0-1']", "4")+of("one", "pfNames: ['eth1#2-3']", "4")+one, starts),
		"a range inside":    has(of("a", "pfNames: ['eth1#0-3']", "4")+of("one", "pfNames: ['eth1#2,3']", "4")+one, stops),
		"VFs beyond numVfs": has(of("one", "pfNames: ['eth1#4-7']", "4")+one, stops, "has only 4 VFs"),
		"VFs of another policy": has(of("a", "pfNames: ['eth1#0-3']", "8")+of("one", "pfNames: ['eth1#4-7']", "4")+one,
			starts),
		"the count of another selector": has(of("a", "rootDevices: ['03:00.0#0-1', '04:00.0#0-1']", "2")+
			of("one", "rootDevices: ['03:00.0#2-3']", "4")+one, stops, "only 2 VFs"),

		"a resource outside the input": has(user("x/r"), may, "needs a pool named r"),
		"no matching Node": has(policy("one", "resourceName: one, nodeSelector: {a: b}, nicSelector: {vendor: 15b3}")+one+
			"---\n{apiVersion: v1, kind: Node, metadata: {name: n, labels: {a: c}}}", may, "no Node of the input"),
		"resources on different nodes": has(policy("a", "resourceName: a, nodeSelector: {k: a}, nicSelector: {vendor: 15b3}")+
			policy("b", "resourceName: b, nodeSelector: {k: b}, nicSelector: {vendor: 15b3}")+
			pod("", "openshift.io/a: 1, openshift.io/b: 1", ""), stops, "no node has"),
	})
}

func TestNamedDeviceOfAResource(t *testing.T) {
	input := func(address string) string {
		return pluginConfig(`{"resourceName": "r", "selectors": {"pciAddresses": ["0000:03:00.1"], "drivers": ["ice"]}}`) +
			definition("red/a", "", "{type: host-device, pciBusID: '"+address+"'}") + deployment("a")
	}
	requireOutcomes(t, map[string]outcome{
		"the same device": has(input("03:00.1"), "will start: ", `!"name":"device-03-00-1"}`, `"netdev":{"enabled":true}`,
			`.pool in [\"r\"] \u0026\u0026\ndevice.attributes[\"resource.kubernetes.io\"].?pciBusID.orValue(\"\") == \"0000:03:00.1\"`),
		"another device": has(input("03:00.2"), "may start: ", `"name":"device-03-00-2"}`),
	})
}

func TestNicNodePolicy(t *testing.T) {
	const config = `{config: '{"resourceList": [{"resourceName": "r", "selectors": {"vendors": ["15b3"]}}]}'}`
	has(object("mellanox.com/v1alpha1 NicNodePolicy", "nodeSelector: {pool: gpu}, sriovDevicePlugin: "+config),
		`"nodeSelector":{"matchLabels":{"pool":"gpu"}}`, `"vendorIDs":["15b3"]`, "!not converted", "!not carried").require(t)

	shared := strings.Replace(sharedRDMAPolicy, "NicClusterPolicy", "NicNodePolicy", 1)
	has(shared+strings.Replace(shared, "name: a}", "name: b}", 1)+macvlan("{}"), `"rdma":true`, "!not converted").require(t)
}

func TestMisindentedVirtualMachine(t *testing.T) {
	const head = "---\napiVersion: kubevirt.io/v1\nkind: VirtualMachineInstance\nmetadata: {name: vm, namespace: red}\n" +
		"spec:\n  domain: {}\n"
	for networks, failed := range map[string]int{
		"  networks:\n  - name: a\n    multus:\n      networkName: a\n":  0,
		"  networks:\n  - name: a\n     multus:\n      networkName: a\n": 1,
		"  networks:\n  - name: a\n    multus:\n    networkName: a\n":    1,
		"networks:\n  - name: a\n    multus:\n      networkName: a\n":    1,
	} {
		require.Equal(t, failed, mustConvert(t, defaults(), macvlan("{}")+head+networks).Failed, networks)
	}
}

func TestMarkdownIsNotConverted(t *testing.T) {
	has("# Apply this\n\n```yaml\n"+macvlan("{}")+"```\n", "not converted: line 3: found character").require(t)
}

func TestOneVLANInBothForms(t *testing.T) {
	input := func(ipam string) string {
		return definition("red/a", "", "{type: vlan, master: lan, vlanId: 50, ipam: "+ipam+"}") +
			definition("red/b", "", "{type: ipvlan, master: lan.50, ipam: {type: whereabouts, range: 10.5.0.0/24, "+
				"range_end: 10.5.0.99}}")
	}
	const refusal = "not converted: it uses VLAN 50 of lan"
	has(input("{type: whereabouts, range: 10.5.0.0/24, range_start: 10.5.0.100}"), "!not converted",
		"keep their ranges separate").require(t)
	has(input("{type: whereabouts, range: 10.5.0.0/24, range_start: 10.5.0.99}"), refusal).require(t)
	has(input("{type: static, addresses: [{address: 10.5.0.7/24}]}"), "!not converted",
		`"exclude":["10.5.0.7"]`).require(t)
}
