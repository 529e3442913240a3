// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"fmt"
	"strings"
)

// specCase is a spec and the expected result of validating it. Tests run the same cases against the schema, Validate
// and a real API server.
type specCase struct {
	// Name describes the case.
	Name string

	// NodeName is the node config's name; empty where it does not matter.
	NodeName string

	// YAML is the spec.
	YAML string

	// Field is the path of the invalid field, relative to the spec. It is empty for a valid spec.
	Field string

	// GoOnly is set if only Validate can detect the error, such as a reversed address range.
	GoOnly bool

	// SchemaOnly is set if the Go types cannot represent the error, such as a field of the wrong type.
	SchemaOnly bool
}

// Node returns the name to give to a node config with the spec.
func (c specCase) Node() string {
	if c.NodeName != "" {
		return c.NodeName
	}
	return "worker-node-1"
}

// Address returns the complete spec of an address case.
func (c specCase) Address() string {
	return "network: storage\nnode: worker-1\nnamespace: default\nclaim: {name: c, uid: u}\npod: {name: p, uid: v}\nrequest: net\ndevice: dummy0\n" + c.YAML
}

// networkCases are network specs. Here, Field is relative to the object and NodeName is the network's name.
var networkCases = []specCase{
	{Name: "smallest", YAML: `namespaceSelector: {}`},
	{Name: "every field", NodeName: strings.Repeat("n", 63), YAML: `
namespaceSelector: {matchLabels: {team: storage}, matchExpressions: [{key: env, operator: In, values: [prod]}]}
pools: [sriov-pool, rack.2]
vlan: 4094
vlanPriority: 7
vlanProtocol: 802.1ad
mtu: 9000
vf: {trust: false, spoofCheck: true, linkState: Auto, minTxRate: 100, maxTxRate: 1000}`},
	{Name: "priority 0 without VLAN", YAML: `{namespaceSelector: {}, vlanPriority: 0, vlanProtocol: 802.1Q}`},
	{Name: "minimum rate without a limit", YAML: `{namespaceSelector: {}, vf: {minTxRate: 100, maxTxRate: 0}}`},

	{Name: "interface settings", YAML: `
namespaceSelector: {}
dhcp: {useRoutes: true}
subnets: [{cidr: "2001:db8::/64"}]
interface: {sysctlIPv4: {arp_filter: "1"}, sysctlIPv6: {router_solicitations: "-1"}, allMulticast: true,
  promiscuous: true, features: {rx-gro: false}, gsoMaxSize: 196608, groIPv4MaxSize: 65536, vrf: {name: red, table: 7}}`},
	{Name: "unknown IPv4 sysctl", YAML: settings(`sysctlIPv4: {../all/forwarding: "1"}`), Field: "spec.interface.sysctlIPv4"},
	{Name: "unknown IPv6 sysctl", YAML: settings(`sysctlIPv6: {arp_filter: "1"}`), Field: "spec.interface.sysctlIPv6"},
	{Name: "octal sysctl", YAML: settings(`sysctlIPv6: {hop_limit: "064"}`), Field: "spec.interface.sysctlIPv6"},
	{Name: "sysctl twice", YAML: settings(`rpFilter: 1, sysctlIPv4: {rp_filter: "2"}`), Field: "spec.interface.rpFilter", GoOnly: true},
	{Name: "bad feature", YAML: settings(`features: {"rx gro": true}`), Field: "spec.interface.features"},
	{Name: "GSO size too large", YAML: settings(`gsoMaxSize: 524281`), Field: "spec.interface.gsoMaxSize"},
	{Name: "tuning", YAML: settings(`rings: {rx: 512}, channels: {rx: 0, combined: 2}, napiDeferHardIRQs: 2,
  groFlushTimeout: 200000, coalescing: {rxUsecs: 0, adaptiveTx: true}`)},
	{Name: "empty ring", YAML: settings(`rings: {tx: 0}`), Field: "spec.interface.rings.tx"},
	{Name: "adaptive and fixed delay", YAML: settings(`coalescing: {adaptiveRx: true, rxFrames: 1}`),
		Field: "spec.interface.coalescing.adaptiveRx"},
	{Name: "VRF in the main table", YAML: settings(`vrf: {name: red, table: 254}`), Field: "spec.interface.vrf.table"},
	{Name: "VRF with policy routing", YAML: `
{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], policyRouting: {}, interface: {vrf: {name: red}}}`, Field: "spec.interface.vrf"},
	{Name: "DHCP with an IPv4 subnet", YAML: `{namespaceSelector: {}, dhcp: {}, subnets: [{cidr: 192.0.2.0/24}]}`, Field: "spec.dhcp"},
	{Name: "DHCP with discovery", YAML: `
{namespaceSelector: {}, dhcp: {}, routes: [{to: 224.0.0.0/4}, {to: 255.255.255.255, via: 0.0.0.0}]}`},
	{Name: "DHCP with a unicast route", YAML: `{namespaceSelector: {}, dhcp: {}, routes: [{to: 224.0.0.0/3}]}`, Field: "spec.routes"},
	{Name: "a pod on a LAN", YAML: `{namespaceSelector: {}, dhcp: {}, slaac: {defaultRoute: true}, reachableFromNode: true,
  bandwidth: {egress: 1k, ingress: 1000000000000000}, addressReuse: {mode: PodName}, routes: [{to: "ff00::/8"}]}`},
	{Name: "millibits", YAML: `{namespaceSelector: {}, bandwidth: {egress: 10m}}`, Field: "spec.bandwidth.egress"},
	{Name: "rate too high", YAML: `{namespaceSelector: {}, bandwidth: {ingress: 2P}}`, Field: "spec.bandwidth.ingress"},
	{Name: "rate with a unit", YAML: `{namespaceSelector: {}, bandwidth: {egress: 100Mbit}}`,
		Field: "spec.bandwidth.egress", SchemaOnly: true},
	{Name: "rate with an exponent", YAML: `{namespaceSelector: {}, bandwidth: {egress: "1e009", ingress: "1E+15"}}`},
	{Name: "huge exponent", YAML: `{namespaceSelector: {}, bandwidth: {egress: "1e999999999"}}`,
		Field: "spec.bandwidth.egress", SchemaOnly: true},
	{Name: "huge negative exponent", YAML: `{namespaceSelector: {}, bandwidth: {ingress: "1E-0999999999"}}`,
		Field: "spec.bandwidth.ingress", SchemaOnly: true},
	{Name: "long rate", YAML: `{namespaceSelector: {}, bandwidth: {egress: "` + strings.Repeat("0", 63) + `1G"}}`,
		Field: "spec.bandwidth.egress", SchemaOnly: true},
	{Name: "bandwidth with RDMA", YAML: `
{namespaceSelector: {}, pools: [a], deviceClass: {rdma: true}, bandwidth: {egress: 1G}}`, Field: "spec.bandwidth"},
	{Name: "SLAAC with an IPv6 subnet", YAML: `
{namespaceSelector: {}, slaac: {}, subnets: [{cidr: "2001:db8::/64"}]}`, Field: "spec.slaac"},
	{Name: "SLAAC with a small MTU", YAML: `{namespaceSelector: {}, slaac: {}, mtu: 1279}`, Field: "spec.mtu"},
	{Name: "SLAAC without autoconf", YAML: `
{namespaceSelector: {}, slaac: {}, interface: {sysctlIPv6: {autoconf: "0"}}}`, Field: "spec.slaac"},
	{Name: "SLAAC with acceptRA", YAML: `{namespaceSelector: {}, slaac: {}, interface: {acceptRA: 0}}`, Field: "spec.slaac"},
	{Name: "SLAAC for guests", YAML: `{namespaceSelector: {}, slaac: {}, addressOwner: VirtualMachine}`, Field: "spec.slaac"},
	{Name: "SLAAC in the mode L3", YAML: `
{namespaceSelector: {}, slaac: {}, deviceClass: {}, device: {ipvlan: {ifName: eth1, mode: L3}}}`, Field: "spec.slaac"},
	{Name: "SLAAC with a unicast route", YAML: `{namespaceSelector: {}, slaac: {}, routes: [{to: "::/0"}]}`, Field: "spec.routes"},
	{Name: "path from the node to a VF", YAML: `
{namespaceSelector: {}, reachableFromNode: true, deviceClass: {}, device: {sriov: {ifName: eth1}}}`, Field: "spec.reachableFromNode"},
	{Name: "path from the node without addresses", YAML: `{namespaceSelector: {}, reachableFromNode: true}`, Field: "spec.reachableFromNode"},
	{Name: "path from the node in the mode private", Field: "spec.reachableFromNode", YAML: `
{namespaceSelector: {}, dhcp: {}, reachableFromNode: true, deviceClass: {}, device: {macvlan: {ifName: eth1, mode: private}}}`},
	{Name: "ranges on eth0", YAML: `
{namespaceSelector: {}, dhcp: {}, keepOnEth0: [192.0.2.9, 192.0.2.16/28, 192.0.2.240 - 192.0.2.250]}`},
	{Name: "bad range on eth0", YAML: `{namespaceSelector: {}, dhcp: {}, keepOnEth0: [lan]}`, Field: "spec.keepOnEth0[0]"},
	{Name: "range on eth0 of another family", YAML: `
{namespaceSelector: {}, dhcp: {}, keepOnEth0: ["2001:db8::1"]}`, Field: "spec.keepOnEth0"},
	{Name: "preferred route to a subnet", YAML: `
{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}], routes: [{to: 10.0.0.0/8, preferred: true}]}`,
		Field: "spec.routes[0].preferred"},

	{Name: "no selector", YAML: `vlan: 5`, Field: "spec.namespaceSelector"},
	{Name: "bad selector", YAML: `namespaceSelector: {matchExpressions: [{key: a, operator: In}]}`, Field: "spec.namespaceSelector.matchExpressions[0].values"},
	{Name: "name with a dot", NodeName: "a.b", YAML: `namespaceSelector: {}`, Field: "metadata"},
	{Name: "name too long", NodeName: strings.Repeat("n", 64), YAML: `namespaceSelector: {}`, Field: "metadata"},
	{Name: "pool twice", YAML: `{namespaceSelector: {}, pools: [a, a]}`, Field: "spec.pools[1]"},
	{Name: "bad pool", YAML: `{namespaceSelector: {}, pools: [A]}`, Field: "spec.pools[0]"},
	{Name: "VLAN too high", YAML: `{namespaceSelector: {}, vlan: 4095}`, Field: "spec.vlan"},
	{Name: "VLAN below 0", YAML: `{namespaceSelector: {}, vlan: -1}`, Field: "spec.vlan"},
	{Name: "partition and class", YAML: `{namespaceSelector: {}, partitionKey: 0x8001, rdma: {trafficClass: 0}}`},
	{Name: "partition 0", YAML: `{namespaceSelector: {}, partitionKey: 0x8000}`, Field: "spec.partitionKey"},
	{Name: "class too high", YAML: `{namespaceSelector: {}, rdma: {trafficClass: 256}}`, Field: "spec.rdma.trafficClass"},
	{Name: "priority too high", YAML: `{namespaceSelector: {}, vlan: 5, vlanPriority: 8}`, Field: "spec.vlanPriority"},
	{Name: "priority without VLAN", YAML: `{namespaceSelector: {}, vlanPriority: 3}`, Field: "spec.vlanPriority"},
	{Name: "protocol without VLAN", YAML: `{namespaceSelector: {}, vlan: 0, vlanProtocol: 802.1ad}`, Field: "spec.vlanProtocol"},
	{Name: "unknown protocol", YAML: `{namespaceSelector: {}, vlan: 5, vlanProtocol: 802.1q}`, Field: "spec.vlanProtocol"},
	{Name: "MTU too small", YAML: `{namespaceSelector: {}, mtu: 67}`, Field: "spec.mtu"},
	{Name: "MTU too large", YAML: `{namespaceSelector: {}, mtu: 65536}`, Field: "spec.mtu"},
	{Name: "unknown link state", YAML: `{namespaceSelector: {}, vf: {linkState: up}}`, Field: "spec.vf.linkState"},
	{Name: "trust is text", YAML: `{namespaceSelector: {}, vf: {trust: "on"}}`, Field: "spec.vf.trust", SchemaOnly: true},
	{Name: "minimum rate above the maximum", YAML: `{namespaceSelector: {}, vf: {minTxRate: 100, maxTxRate: 99}}`, Field: "spec.vf.minTxRate"},
	{Name: "subnets", YAML: `
namespaceSelector: {}
mtu: 1280
subnets:
- {cidr: 192.0.2.0/24, gateway: 192.0.2.1, ranges: [{from: 192.0.2.10, to: 192.0.2.20}, {from: 192.0.2.30, to: 192.0.2.30}], exclude: [192.0.2.12, 192.0.2.16/30]}
- {cidr: 198.51.100.0/31, nodeSelector: {matchLabels: {rack: r1}}}
- {cidr: 203.0.113.7/32}
- {cidr: '2001:db8::/64', gateway: '2001:db8::1', exclude: ['2001:db8::ff00/120']}
routes: [{to: 10.0.0.0/8}, {to: 10.0.0.0/8, metric: 5}, {to: 0.0.0.0/0, via: 192.0.2.2}, {to: '::/0'}]
policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 16}}`},
	{Name: "interface", YAML: `{namespaceSelector: {}, interface: {arpIgnore: 8, arpAnnounce: 2, rpFilter: 0, forwarding: true, acceptRA: 2}}`},
	{Name: "arpIgnore too high", YAML: `{namespaceSelector: {}, interface: {arpIgnore: 9}}`, Field: "spec.interface.arpIgnore"},
	{Name: "arpAnnounce below 0", YAML: `{namespaceSelector: {}, interface: {arpAnnounce: -1}}`, Field: "spec.interface.arpAnnounce"},
	{Name: "rpFilter too high", YAML: `{namespaceSelector: {}, interface: {rpFilter: 3}}`, Field: "spec.interface.rpFilter"},
	{Name: "acceptRA too high", YAML: `{namespaceSelector: {}, interface: {acceptRA: 3}}`, Field: "spec.interface.acceptRA"},
	{Name: "forwarding is a number", YAML: `{namespaceSelector: {}, interface: {forwarding: 1}}`, Field: "spec.interface.forwarding", SchemaOnly: true},
	{Name: "policy routing alone", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], policyRouting: {}}`},
	{Name: "no subnet in subnets", YAML: `{namespaceSelector: {}, subnets: []}`, Field: "spec.subnets", SchemaOnly: true},
	{Name: "host bits", YAML: subnet(`cidr: 192.0.2.1/24`), Field: "spec.subnets[0].cidr"},
	{Name: "no prefix length", YAML: subnet(`cidr: 192.0.2.0`), Field: "spec.subnets[0].cidr"},
	{Name: "IPv4-mapped", YAML: subnet(`cidr: '::ffff:192.0.2.0/120'`), Field: "spec.subnets[0].cidr"},
	{Name: "no CIDR", YAML: `{namespaceSelector: {}, subnets: [{gateway: 192.0.2.1}]}`, Field: "spec.subnets[0].cidr", SchemaOnly: true},
	{Name: "multicast", YAML: subnet(`cidr: 224.0.0.0/24`), Field: "spec.subnets[0].cidr"},
	{Name: "loopback", YAML: subnet(`cidr: 127.0.0.0/24`), Field: "spec.subnets[0].cidr"},
	{Name: "gateway of the other family", YAML: subnet(`cidr: 192.0.2.0/24, gateway: '2001:db8::1'`), Field: "spec.subnets[0].gateway"},
	{Name: "gateway is no address", YAML: subnet(`cidr: 192.0.2.0/24, gateway: router`), Field: "spec.subnets[0].gateway"},
	{Name: "gateway of one address", YAML: subnet(`cidr: 192.0.2.1/32, gateway: 192.0.2.1`), Field: "spec.subnets[0].gateway"},
	{Name: "gateway is the subnet's own address", YAML: subnet(`cidr: 192.0.2.0/24, gateway: 192.0.2.0`), Field: "spec.subnets[0].gateway"},
	{Name: "gateway is the broadcast address", YAML: subnet(`cidr: 192.0.2.0/24, gateway: 192.0.2.255`), Field: "spec.subnets[0].gateway"},
	{Name: "range elsewhere", YAML: subnet(`cidr: 192.0.2.0/24, ranges: [{from: 192.0.2.1, to: 192.0.3.1}]`), Field: "spec.subnets[0].ranges"},
	{Name: "range reversed", YAML: subnet(`cidr: 192.0.2.0/24, ranges: [{from: 192.0.2.9, to: 192.0.2.10}, {from: 192.0.2.20, to: 192.0.2.9}]`), Field: "spec.subnets[0].ranges[1]"},
	{Name: "range end is no address", YAML: subnet(`cidr: 192.0.2.0/24, ranges: [{from: 192.0.2.1, to: 192.0.2}]`), Field: "spec.subnets[0].ranges[0].to"},
	{Name: "no allocatable address", YAML: subnet(`cidr: 192.0.2.0/30, gateway: 192.0.2.1, exclude: [192.0.2.2]`), Field: "spec.subnets[0]", GoOnly: true},
	{Name: "bad exclude", YAML: subnet(`cidr: 192.0.2.0/24, exclude: [192.0.2.1/24]`), Field: "spec.subnets[0].exclude[0]"},
	{Name: "bad node selector", YAML: subnet(`cidr: 192.0.2.0/24, nodeSelector: {matchLabels: {rack: a/b}}`), Field: "spec.subnets[0].nodeSelector.matchLabels"},
	{Name: "subnets overlap", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}, {cidr: 10.0.0.0/8}, {cidr: 192.0.2.128/25}]}`, Field: "spec.subnets"},
	{Name: "rails", YAML: `{namespaceSelector: {},
  rails: [{pool: a, vlan: 7, podIfName: r0}], subnets: [{cidr: 10.0.0.0/16, pool: a, perNode: {prefixLength: 31}}]}`},
	{Name: "class", YAML: `{namespaceSelector: {}, pools: [a], deviceClass: {rdma: true, podIfName: net1}}`},
	{Name: "DPDK class of rails", YAML: `{namespaceSelector: {}, rails: [{pool: a}], deviceClass: {driver: vfio-pci}}`},
	{Name: "class of all pools", Field: "spec.deviceClass", YAML: `{namespaceSelector: {}, deviceClass: {}}`},
	{Name: "class with another driver", Field: "spec.deviceClass.driver", YAML: `{namespaceSelector: {},
  pools: [a], deviceClass: {driver: iavf}}`},
	{Name: "class with DPDK and RDMA", Field: "spec.deviceClass.driver", YAML: `{namespaceSelector: {},
  pools: [a], deviceClass: {driver: vfio-pci, rdma: true}}`},
	{Name: "class with DPDK and DHCP", Field: "spec.deviceClass.driver", YAML: `{namespaceSelector: {},
  pools: [a], dhcp: {}, deviceClass: {driver: vfio-pci}}`},
	{Name: "class with a clock", YAML: `{namespaceSelector: {}, pools: [a], deviceClass: {clock: Read, podIfName: a}}`},
	{Name: "class with an unknown clock access", Field: "spec.deviceClass.clock", YAML: `{namespaceSelector: {},
  pools: [a], deviceClass: {clock: Write, podIfName: a}}`},
	{Name: "class with DPDK and a clock", Field: "spec.deviceClass.clock", YAML: `{namespaceSelector: {},
  pools: [a], deviceClass: {driver: vfio-pci, clock: Read}}`},
	{Name: "class with eth0", Field: "spec.deviceClass.podIfName", YAML: `{namespaceSelector: {},
  pools: [a], deviceClass: {podIfName: eth0}}`},
	{Name: "class with a long name", NodeName: "sixteen-letters1", Field: "spec.deviceClass.podIfName",
		YAML: `{namespaceSelector: {}, pools: [a], deviceClass: {}}`},
	{Name: "class names rails", Field: "spec.deviceClass.podIfName", YAML: `{namespaceSelector: {},
  rails: [{pool: a}], deviceClass: {podIfName: net1}}`},
	{Name: "default device", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {}}`},
	{Name: "VFs on some nodes", YAML: `{namespaceSelector: {},
  deviceClass: {driver: vfio-pci}, device: {sriov: {ifName: a-long-alternative-name, vfCount: 4}, publish: PFs, nodeSelector: {matchLabels: {a: b}}}}`},
	{Name: "parent with RDMA", YAML: `{namespaceSelector: {},
  deviceClass: {rdma: true}, device: {ipvlan: {ifName: default, rdma: true}, pool: p, podCapabilities: None}}`},
	{Name: "other names", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {nic: {ifName: eth1}, otherIfNames: [eno1, a-long-alternative-name]}}`},
	{Name: "default as another name", Field: "spec.device.otherIfNames", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {otherIfNames: [default]}}`},
	{Name: "device without class", Field: "spec.device", YAML: `{namespaceSelector: {}, device: {}}`},
	{Name: "device and pools", Field: "spec.device", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {}, pools: [a]}`},
	{Name: "two devices", Field: "spec.device", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {bridge: {ifName: br0}, nic: {ifName: eth1}}}`},
	{Name: "default bridge", Field: "spec.device", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {bridge: {ifName: default}}}`},
	{Name: "list of VFs", Field: "spec.device.sriov.ifName", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {sriov: {ifName: "eth1#0-3"}}}`},
	{Name: "NIC in a VLAN", Field: "spec.vlan", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {nic: {ifName: eth1}}, vlan: 7}`},
	{Name: "macvlan publishes PFs", Field: "spec.device.publish", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {publish: PFs}}`},
	{Name: "macvlan is policy routed", Field: "spec.device.policyRouted", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {policyRouted: true}}`},
	{Name: "macvlan with shared RDMA", Field: "spec.device.allowSharedRDMA", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {allowSharedRDMA: true}}`},
	{Name: "macvlan with DPDK", Field: "spec.deviceClass.driver", YAML: `{namespaceSelector: {},
  deviceClass: {driver: vfio-pci}, device: {}}`},
	{Name: "macvlan without RDMA", Field: "spec.deviceClass.rdma", YAML: `{namespaceSelector: {},
  deviceClass: {rdma: true}, device: {}}`},
	{Name: "bad name of a PF", Field: "spec.device.sriov.ifName", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {sriov: {ifName: "a b"}}}`},
	{Name: "bad name of a pool", Field: "spec.device.pool", YAML: `{namespaceSelector: {},
  deviceClass: {}, device: {pool: A}}`},
	{Name: "rails and pools", Field: "spec.pools", YAML: `{namespaceSelector: {},
  rails: [{pool: a}], pools: [a]}`},
	{Name: "subnet of no rail", Field: "spec.subnets", YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, pool: a}]}`},
	{Name: "perNode subnet of all rails", Field: "spec.subnets", GoOnly: true, YAML: `{namespaceSelector: {},
  rails: [{pool: a}], subnets: [{cidr: 10.0.0.0/16, perNode: {source: Listed}}]}`},
	{Name: "rail without a subnet", Field: "spec.rails[1]", GoOnly: true, YAML: `{namespaceSelector: {},
  rails: [{pool: a}, {pool: b}], subnets: [{cidr: 10.0.0.0/16, pool: a}]}`},
	{Name: "rails of one name", Field: "spec.rails[1].podIfName", GoOnly: true, YAML: `{namespaceSelector: {},
  rails: [{pool: a}, {pool: b, podIfName: a}]}`},
	{Name: "rail with a long pool name", Field: "spec.rails[0].podIfName", GoOnly: true, YAML: `{namespaceSelector: {},
  rails: [{pool: backend-rail-0}]}`},
	{Name: "perNode without a length", Field: "spec.subnets[0].perNode.prefixLength", YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, perNode: {}}]}`},
	{Name: "perNode with a gateway", Field: "spec.subnets[0].perNode", YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, gateway: 10.0.0.1, perNode: {source: Parent}}]}`},
	{Name: "prefix larger than its subnet", Field: "spec.subnets[0].perNode.prefixLength", YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 8}}]}`},
	{Name: "prefix of one address", Field: "spec.subnets[0].perNode.prefixLength", YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 32}}]}`},
	{Name: "gateway beyond the prefix", Field: "spec.subnets[0].perNode", GoOnly: true, YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 31, gatewayOffset: 2}}]}`},
	{Name: "gateway at the network address", Field: "spec.subnets[0].perNode", GoOnly: true, YAML: `{namespaceSelector: {},
  subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 24, gatewayOffset: 0}}]}`},
	{Name: "all offsets excluded", Field: "spec.subnets[0].perNode", GoOnly: true, YAML: `{namespaceSelector: {},
  subnets: [{cidr: "fd00::/16", perNode: {prefixLength: 120, excludeOffsets: [{from: 1, to: 255}]}}]}`},
	{Name: "subnet twice", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}, {cidr: 192.0.2.0/24}]}`, Field: "spec.subnets"},
	{Name: "route twice", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}], routes: [{to: 10.0.0.0/8}, {to: 10.0.0.0/8, metric: 0}]}`, Field: "spec.routes"},
	{Name: "route via the other family", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], routes: [{to: 10.0.0.0/8, via: '2001:db8::1'}]}`, Field: "spec.routes[0].via"},
	{Name: "route with host bits", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}], routes: [{to: 10.0.0.1/8}]}`, Field: "spec.routes[0].to"},
	{Name: "negative metric", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}], routes: [{to: 10.0.0.0/8, metric: -1}]}`, Field: "spec.routes[0].metric"},
	{Name: "routes derived from addresses that NICs keep", YAML: `{namespaceSelector: {}, policyRouting: {derive: {nexthopNetAddrOffset: 0, routeDstPrefixLen: 16}}}`},
	{Name: "policy routing without subnets", YAML: `{namespaceSelector: {}, policyRouting: {}}`, Field: "spec.policyRouting"},
	{Name: "derived routes' prefix too long", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 33}}}`, Field: "spec.policyRouting.derive.routeDstPrefixLen"},
	{Name: "negative offset", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], policyRouting: {derive: {nexthopNetAddrOffset: -1, routeDstPrefixLen: 8}}}`, Field: "spec.policyRouting.derive.nexthopNetAddrOffset"},
	{Name: "MTU too small for IPv6", YAML: `{namespaceSelector: {}, mtu: 1279, subnets: [{cidr: '2001:db8::/64'}]}`, Field: "spec.mtu"},
	{Name: "reuse", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName}}`},
	{Name: "reuse for a day and a half", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: 35h59m60s}}`},
	{Name: "reuse for a year", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: 8760h}}`},
	{Name: "no reuse", YAML: `{namespaceSelector: {}, addressReuse: {mode: None}}`},
	{Name: "reuse without subnets", YAML: `{namespaceSelector: {}, addressReuse: {mode: PodName}}`, Field: "spec.addressReuse"},
	{Name: "reuse without a mode", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {retain: 1h}}`, Field: "spec.addressReuse.mode"},
	{Name: "unknown mode of reuse", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: podName}}`, Field: "spec.addressReuse.mode"},
	{Name: "reuse below the minimum duration", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: 500ms}}`, Field: "spec.addressReuse.retain"},
	{Name: "reuse for more than a year", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: 8761h}}`, Field: "spec.addressReuse.retain"},
	{Name: "reuse with a negative duration", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: -1h}}`, Field: "spec.addressReuse.retain"},
	{Name: "reuse for days", YAML: `{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], addressReuse: {mode: PodName, retain: 7d}}`, Field: "spec.addressReuse.retain"},
	{Name: "other spellings", YAML: subnet(`cidr: 'FD00:0:0:1::/64', gateway: 'FD00:0:0:1::0001',
  ranges: [{from: 'FD00:0:0:1::A', to: 'fd00:0:0:1:0:0:0:ff'}], exclude: ['FD00:0:0:1::B - FD00:0:0:1::C']`)},
	{Name: "excluded range", YAML: subnet(`cidr: 10.0.0.0/24, exclude: [10.0.0.1-10.0.0.9]`)},
	{Name: "excluded range without an end", YAML: subnet(`cidr: 10.0.0.0/24, exclude: [10.0.0.1-9]`), Field: "spec.subnets[0].exclude[0]"},
	{Name: "excluded range of two families", GoOnly: true, YAML: subnet(`cidr: 10.0.0.0/24, exclude: ['10.0.0.1-fd00::1']`), Field: "spec.subnets[0].exclude[0]"},
	{Name: "excluded range reversed", YAML: subnet(`cidr: 10.0.0.0/24, exclude: [10.0.0.9-10.0.0.1]`), Field: "spec.subnets[0].exclude[0]", GoOnly: true},
	{Name: "IPv6 range reversed", YAML: subnet(`cidr: 'fd00::/64', ranges: [{from: 'fd00::9', to: 'fd00::1'}]`), Field: "spec.subnets[0].ranges[0]", GoOnly: true},
	{Name: "range over several bytes", YAML: subnet(`cidr: 10.0.0.0/8, ranges: [{from: 10.0.255.255, to: 10.1.0.0}]`)},
	{Name: "only static ranges", YAML: subnet(`cidr: 10.0.0.0/24, staticRanges: [{from: 10.0.0.0, to: 10.0.0.255}]`)},
	{Name: "static range elsewhere", YAML: subnet(`cidr: 10.0.0.0/24, staticRanges: [{from: 10.0.1.1, to: 10.0.1.2}]`), Field: "spec.subnets[0].staticRanges"},
	{Name: "one subnet in two spellings", YAML: `{namespaceSelector: {}, subnets: [{cidr: 'fd00::/64'}, {cidr: 'FD00::/64'}]}`, Field: "spec.subnets"},
	{Name: "on-link gateway", YAML: subnet(`cidr: 192.0.2.7/32, gateway: 192.0.3.255`)},
	{Name: "link-local gateway", YAML: subnet(`cidr: 'fd75::/64', gateway: 'fe80::1'`)},
	{Name: "gateway that only looks like a broadcast address", YAML: subnet(`cidr: 10.1.0.0/21, gateway: 10.1.6.255`)},
	{Name: "gateway is the broadcast address of a /21", YAML: subnet(`cidr: 10.1.0.0/21, gateway: 10.1.7.255`), Field: "spec.subnets[0].gateway"},
	{Name: "multicast gateway", YAML: subnet(`cidr: 192.0.2.0/24, gateway: 224.0.0.1`), Field: "spec.subnets[0].gateway"},
	{Name: "routes as routers have them", YAML: routes(`{to: 'fd00::/8', via: 'FE80::1'}, {to: 224.0.0.0/4}, {to: 10.0.0.1},
  {to: 10.0.0.0/8, via: 192.0.3.1}, {to: '::/0', via: '::'}, {to: 'fd75::/64'}`)},
	{Name: "route to another subnet", YAML: `
{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}, {cidr: 192.0.3.0/24}], routes: [{to: 192.0.2.0/24}]}`},
	{Name: "route to the only subnet", YAML: routes(`{to: 192.0.2.0/24}`), Field: "spec.routes"},
	{Name: "route to the only IPv6 subnet", YAML: routes(`{to: 'FD75::/64', metric: 256}`), Field: "spec.routes"},
	{Name: "route in two spellings", YAML: routes(`{to: 'fd00::/8'}, {to: 'FD00::/8'}`), Field: "spec.routes"},
	{Name: "route twice with the default metric", YAML: routes(`{to: '::/0'}, {to: '::/0', metric: 1024}`), Field: "spec.routes"},
	{Name: "route via the subnet's first address", YAML: routes(`{to: 10.0.0.0/8, via: 192.0.2.0}`)},
	{Name: "route via the broadcast address", YAML: routes(`{to: 10.0.0.0/8, via: 192.0.2.255}`), Field: "spec.routes"},
	{Name: "route via loopback", YAML: routes(`{to: 10.0.0.0/8, via: 127.0.0.1}`), Field: "spec.routes[0].via"},
	{Name: "route without a subnet of its family", YAML: `
{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}], routes: [{to: '2001:db8::/32'}]}`, Field: "spec.routes"},
	{Name: "preferred route without subnets", YAML: `
{namespaceSelector: {}, routes: [{to: 0.0.0.0/0, via: 192.0.2.1, preferred: true}]}`, Field: "spec.routes"},
	{Name: "IPv6 subnet without IPv6", YAML: `
{namespaceSelector: {}, subnets: [{cidr: 'fd00::/64'}], interface: {sysctlIPv6: {disable_ipv6: "1"}}}`, Field: "spec.interface.sysctlIPv6"},
	{Name: "hop limit too high", YAML: settings(`sysctlIPv6: {hop_limit: "256"}`), Field: "spec.interface.sysctlIPv6"},
	{Name: "negative rate", YAML: `{namespaceSelector: {}, vf: {maxTxRate: -1}}`, Field: "spec.vf.maxTxRate"},
}

// addressCases are address specs without their common fields. Here, Field is relative to the object and NodeName is the
// address's name.
var addressCases = []specCase{
	{Name: "IPv4", NodeName: "storage.192.0.2.10", YAML: `address: 192.0.2.10`},
	{Name: "IPv6", NodeName: "storage.2001-0db8-0000-0000-0000-0000-0000-0010", YAML: `address: '2001:db8::10'`},
	{Name: "reserved", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nreservation: {claim: net, request: net, ordinal: 0}"},
	{Name: "released", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nreservation: {claim: net, request: net, ordinal: 0}\nstate: Released\nreleasedAt: '2026-01-02T03:04:05Z'"},
	{Name: "released without releasedAt", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nreservation: {claim: net, request: net, ordinal: 0}\nstate: Released", Field: "spec.state"},
	{Name: "released without a reservation", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nstate: Released\nreleasedAt: '2026-01-02T03:04:05Z'", Field: "spec.state"},
	{Name: "in use with releasedAt", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nreleasedAt: '2026-01-02T03:04:05Z'", Field: "spec.state"},
	{Name: "unknown state", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nstate: Free", Field: "spec.state"},
	{Name: "ordinal below 0", NodeName: "storage.192.0.2.10", YAML: "address: 192.0.2.10\nreservation: {claim: net, request: net, ordinal: -1}", Field: "spec.reservation.ordinal"},
	{Name: "another network", NodeName: "backup.192.0.2.10", YAML: `address: 192.0.2.10`, Field: "metadata"},
	{Name: "another address", NodeName: "storage.192.0.2.11", YAML: `address: 192.0.2.10`, Field: "metadata"},
	{Name: "another IPv6 address", NodeName: "storage.2001-0db8-0000-0000-0000-0000-0000-0011", YAML: `address: '2001:db8::10'`, Field: "metadata"},
	{Name: "short IPv6 name", NodeName: "storage.2001-db8--10", YAML: `address: '2001:db8::10'`, Field: "metadata"},
	{Name: "no address", NodeName: "storage.x", YAML: `address: x`, Field: "spec.address"},
	{Name: "not canonical", NodeName: "storage.2001-0db8-0000-0000-0000-0000-0000-0010", YAML: `address: '2001:DB8::10'`, Field: "spec.address"},
}

// nodeConfigCases are all cases.
var nodeConfigCases = []specCase{
	// Valid.
	{Name: "empty spec", YAML: `{}`},
	{Name: "dummies", YAML: `
deviceManagerConfigs: {dummy: {enabled: true, count: 3}}
pools: [{name: fast-net, filter: {deviceManagers: [dummy]}}]`},
	{Name: "subinterface parents", YAML: `
deviceManagerConfigs:
  macvlan: {enabled: true, parents: [{ifName: eth0}, {ifName: bond0.7, mode: vepa, links: 256}, {ifName: br0, mode: private, links: 1}]}
  ipvlan: {enabled: true, parents: [{ifName: eth1}, {ifName: eth2, mode: L3}]}
pools: [{name: shared, filter: {deviceManagers: [macvlan, ipvlan], parentIfNames: [eth0, eth1]}}]`},
	{Name: "duplicate parent", YAML: `deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0}, {ifName: eth0}]}}`,
		Field: "deviceManagerConfigs.macvlan.parents[1]"},
	{Name: "parent of both macvlan and ipvlan", YAML: `
deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0}]}, ipvlan: {enabled: true, parents: [{ifName: eth1}, {ifName: eth0}]}}`,
		Field: "deviceManagerConfigs"},
	{Name: "parent with a slash", YAML: `deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: a/b}]}}`,
		Field: "deviceManagerConfigs.macvlan.parents[0].ifName"},
	{Name: "unknown mode of macvlan", YAML: `deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0, mode: passthru}]}}`,
		Field: "deviceManagerConfigs.macvlan.parents[0].mode"},
	{Name: "macvlan parents in Cilium's form", YAML: `
deviceManagerConfigs:
  macvlan:
    enabled: true
    parents: [{ifName: eth3}]
    ifaces: [{parentIfName: eth0, count: 10}, {parentIfName: eth1, count: 256, mode: vepa}, {parentIfName: eth2}]`},
	{Name: "parent in both forms", YAML: `deviceManagerConfigs: {macvlan: {parents: [{ifName: eth0}], ifaces: [{parentIfName: eth0}]}}`,
		Field: "deviceManagerConfigs.macvlan.ifaces"},
	{Name: "parent in Cilium's form and of ipvlan", YAML: `
deviceManagerConfigs: {macvlan: {ifaces: [{parentIfName: eth0, count: 1}]}, ipvlan: {parents: [{ifName: eth0}]}}`,
		Field: "deviceManagerConfigs"},
	{Name: "mode that only Cilium has", YAML: `deviceManagerConfigs: {macvlan: {ifaces: [{parentIfName: eth0, mode: source}]}}`,
		Field: "deviceManagerConfigs.macvlan.ifaces[0].mode"},
	{Name: "too many subinterfaces", YAML: `deviceManagerConfigs: {macvlan: {ifaces: [{parentIfName: eth0, count: 257}]}}`,
		Field: "deviceManagerConfigs.macvlan.ifaces[0].count"},
	{Name: "InfiniBand", YAML: `
deviceManagerConfigs:
  ipoib: {enabled: true, parents: [{ifName: ib0}]}
  sriov: {enabled: true, guidRange: {from: "0x0200000000000000", to: "0200:0000:00FF:FFFF"}}
pools: [{name: shared, filter: {deviceManagers: [ipoib]}}]`},
	{Name: "unknown mode of IPoIB", YAML: `deviceManagerConfigs: {ipoib: {parents: [{ifName: ib0, mode: L2}]}}`,
		Field: "deviceManagerConfigs.ipoib.parents[0].mode"},
	{Name: "unknown mode of ipvlan", YAML: `deviceManagerConfigs: {ipvlan: {enabled: true, parents: [{ifName: eth0, mode: l2}]}}`,
		Field: "deviceManagerConfigs.ipvlan.parents[0].mode"},
	{Name: "no links", YAML: `deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0, links: 0}]}}`,
		Field: "deviceManagerConfigs.macvlan.parents[0].links", SchemaOnly: true},
	{Name: "too many links", YAML: `deviceManagerConfigs: {ipvlan: {enabled: true, parents: [{ifName: eth0, links: 257}]}}`,
		Field: "deviceManagerConfigs.ipvlan.parents[0].links"},
	{Name: "VFs", YAML: `
deviceManagerConfigs: {sriov: {enabled: true, ifaces: [{ifName: ens1f0, vfCount: 4}]}}
pools: [{name: sriov-pool, filter: {deviceManagers: [sr-iov], pfNames: [ens1f0]}}]`},
	{Name: "every field", YAML: `
driverName: nics.example.com
draRegistrationRetryInterval: 3600
draRegistrationTimeout: 1
draRegistrationMaxAttempts: 100000
deviceManagerConfigs:
  sriov: {enabled: false, ifaces: [{ifName: ens1f0np0, vfCount: 0}, {ifName: 'p1.100@x', vfCount: 4096}]}
  dummy: {enabled: true, count: 1024}
pools:
- name: a.b-c
  filter:
    deviceManagers: [sr-iov, dummy]
    ifNames: [ens1f0v0, abcdefghijklmno]
    pfNames: [ens1f0]
    parentIfNames: [eth0]
    pciAddrs: ['0000:03:00.1', '10000:e1:1f.7']
    vendorIDs: ['0x8086']
    deviceIDs: ['0x10ca']
    drivers: [igbvf, vfio-pci, mlx5_core]`},
	{Name: "pool modes", YAML: `pools: [{name: a, mode: Attach}, {name: b, mode: AllocateOnly}]`},
	{Name: "unknown mode", YAML: `pools: [{name: a}, {name: b, mode: allocateOnly}]`, Field: "pools[1].mode"},
	{Name: "publish values", YAML: `pools: [{name: a, publish: PFs}, {name: b, publish: VFs, mode: AllocateOnly}]`},
	{Name: "unknown publish value", YAML: `pools: [{name: a}, {name: b, publish: pfs}]`, Field: "pools[1].publish"},
	{Name: "PFs for Multus", YAML: `pools: [{name: a, publish: PFs, mode: AllocateOnly}]`, Field: "pools[0].publish"},
	{Name: "claims values", YAML: `pools: [{name: a, claims: Any}, {name: b, claims: NetworkOnly}, {name: c, claims: None}]`},
	{Name: "unknown claims value", YAML: `pools: [{name: a}, {name: b, claims: none}]`, Field: "pools[1].claims"},
	{Name: "podCapabilities values", YAML: `pools: [{name: a, podCapabilities: None}, {name: b, podCapabilities: NetRaw}, {name: c, podCapabilities: NetAdmin}]`},
	{Name: "unknown podCapabilities value", YAML: `pools: [{name: a}, {name: b, podCapabilities: NET_ADMIN}]`, Field: "pools[1].podCapabilities"},
	{Name: "faultEffect values", YAML: `pools: [{name: a, faultEffect: NoSchedule}, {name: b, faultEffect: NoExecute}]`},
	{Name: "unknown faultEffect", YAML: `pools: [{name: a}, {name: b, faultEffect: PreferNoSchedule}]`, Field: "pools[1].faultEffect"},
	{Name: "custom attributes", YAML: `
pools: [{name: a, attributes: {rail: "3", example.com/rack: r12, _x: "", Plane_2: '` + strings.Repeat("é", 64) + `'}}]`},
	{Name: "too many attributes", YAML: `pools: [{name: a, attributes: {a1: x, a2: x, a3: x, a4: x, a5: x, a6: x, a7: x, a8: x, a9: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute that is no identifier", YAML: `pools: [{name: a, attributes: {top-rack: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute with a long name", YAML: `pools: [{name: a, attributes: {` + strings.Repeat("a", 33) + `: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute with a long domain", YAML: `pools: [{name: a, attributes: {` + strings.Repeat("a", 64) + `/rack: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute with a bad domain", YAML: `pools: [{name: a, attributes: {Example.com/rack: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute reserved by the driver", YAML: `pools: [{name: a, attributes: {mac: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute reserved for device metadata", YAML: `pools: [{name: a, attributes: {vlan: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute reserved by Kubernetes", YAML: `pools: [{name: a, attributes: {resource.kubernetes.io/pcieRoot: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute reserved by Multus", YAML: `pools: [{name: a, attributes: {k8s.cni.cncf.io/resourceName: x}}]`, Field: "pools[0].attributes"},
	{Name: "attribute with a long value", YAML: `pools: [{name: a, attributes: {rack: '` + strings.Repeat("a", 65) + `'}}]`, Field: "pools[0].attributes"},
	{Name: "attribute that is a number", YAML: `pools: [{name: a, attributes: {rail: 3}}]`, Field: "pools[0].attributes", SchemaOnly: true},
	{Name: "attribute of the driver's domain", YAML: `
driverName: nics.example.com
pools: [{name: a, attributes: {nics.example.com/rack: x}}]`, Field: "pools"},
	{Name: "no filter and an empty one", YAML: `pools: [{name: none}, {name: all, filter: {}}]`},
	{Name: "pools that overlap by other fields than ifNames", YAML: `
pools: [{name: a, filter: {pfNames: [ens1f0]}}, {name: b, filter: {pfNames: [ens1f0], drivers: [igbvf]}}]`},
	{Name: "maximum number of ifNames", YAML: pools(8, 64)},

	// Pools.
	{Name: "duplicate pool names", YAML: `pools: [{name: a}, {name: b}, {name: a}]`, Field: "pools[2]"},
	{Name: "an ifNames value in two pools", YAML: `
pools: [{name: a, filter: {ifNames: [v0, v1]}}, {name: b}, {name: c, filter: {ifNames: [v2, v1]}}]`, Field: "pools"},
	{Name: "an ifNames value in two pools with more filters", YAML: `
pools: [{name: a, filter: {ifNames: [v0], drivers: [igbvf]}}, {name: b, filter: {ifNames: [v0], drivers: [iavf]}}]`, Field: "pools"},
	{Name: "too many pools", YAML: pools(33, 0), Field: "pools"},
	{Name: "too many names", YAML: pools(9, 64), Field: "pools"},
	{Name: "empty pool name", YAML: `pools: [{name: ""}]`, Field: "pools[0].name"},
	{Name: "pool name with a slash", YAML: `pools: [{name: a/b}]`, Field: "pools[0].name"},
	{Name: "pool name in upper case", YAML: `pools: [{name: Fast}]`, Field: "pools[0].name"},
	{Name: "pool name too long", YAML: `pools: [{name: ` + strings.Repeat("p", 64) + `}]`, Field: "pools[0].name"},
	{Name: "longest pool name", YAML: `pools: [{name: ` + strings.Repeat("p", 63) + `}]`},
	{Name: "pool without a name", YAML: `pools: [{filter: {}}]`, Field: "pools[0].name", SchemaOnly: true},
	{Name: "node and pool name just fit", NodeName: longNode, YAML: `pools: [{name: ` + strings.Repeat("p", 253-1-len(longNode)) + `}]`},
	{Name: "node and pool name too long", NodeName: longNode, YAML: `pools: [{name: ` + strings.Repeat("p", 253-len(longNode)) + `}]`, Field: "pools"},

	// Filters.
	{Name: "unknown device manager", YAML: filter(`deviceManagers: [sriov]`), Field: "pools[0].filter.deviceManagers[0]"},
	{Name: "the same value twice", YAML: filter(`pfNames: [a, b, a]`), Field: "pools[0].filter.pfNames[2]"},
	{Name: "ifNames empty", YAML: filter(`ifNames: [""]`), Field: "pools[0].filter.ifNames[0]"},
	{Name: "ifNames too long", YAML: filter(`ifNames: [` + strings.Repeat("n", 128) + `]`), Field: "pools[0].filter.ifNames[0]"},
	{Name: "alternative names", YAML: filter(`ifNames: [enp175s0f0npf0vf12], pfNames: [enP10p175s0f0np0x], parentIfNames: [uplink-to-the-core]`)},
	{Name: "VF ranges", YAML: filter(`pfNames: ["enp175s0f0np0#0,2-7"], pfPciAddrs: ["03:00.0#0,2-7", "03:00.1"], pfDeviceIDs: [158B]`)},
	{Name: "open VF range", YAML: filter(`pfPciAddrs: ["03:00.0#2-"]`), Field: "pools[0].filter.pfPciAddrs[0]"},
	{Name: "PF device with its vendor", YAML: filter(`pfDeviceIDs: ["8086:1"]`), Field: "pools[0].filter.pfDeviceIDs[0]"},
	{Name: "ifNames with a slash", YAML: filter(`ifNames: [ok, a/b]`), Field: "pools[0].filter.ifNames[1]"},
	{Name: "pfNames with a space", YAML: filter(`pfNames: ["a b"]`), Field: "pools[0].filter.pfNames[0]"},
	{Name: "pfNames with a line break", YAML: filter(`pfNames: ["a\n"]`), Field: "pools[0].filter.pfNames[0]"},
	{Name: "parentIfNames is dots", YAML: filter(`parentIfNames: [".."]`), Field: "pools[0].filter.parentIfNames[0]"},
	{Name: "spellings of PCI addresses", YAML: filter(`pciAddrs: ["03:00.1", "0000:0A:00.1", 0000-03-00-2, "pci@0000:03:00.3"]`)},
	{Name: "PCI address with function 8", YAML: filter(`pciAddrs: ["0000:03:00.8"]`), Field: "pools[0].filter.pciAddrs[0]"},
	{Name: "PCI address with device 20", YAML: filter(`pciAddrs: ["0000:03:20.0"]`), Field: "pools[0].filter.pciAddrs[0]"},
	{Name: "PCI address too long", YAML: filter(`pciAddrs: ["0000:03:00.1/../x"]`), Field: "pools[0].filter.pciAddrs[0]"},
	{Name: "spellings of IDs", YAML: filter(`vendorIDs: ["8086", "0x15B3"], deviceIDs: ["10CA"]`)},
	{Name: "decimal vendor", YAML: filter(`vendorIDs: ["32902"]`), Field: "pools[0].filter.vendorIDs[0]"},
	{Name: "driver with a slash", YAML: filter(`drivers: [../igbvf]`), Field: "pools[0].filter.drivers[0]"},
	{Name: "filter field that is no list", YAML: filter(`pfNames: ens1f0`), Field: "pools[0].filter.pfNames", SchemaOnly: true},

	// Device managers.
	{Name: "negative vfCount", YAML: iface(`ifName: ens1f0, vfCount: -1`), Field: "deviceManagerConfigs.sriov.ifaces[0].vfCount"},
	{Name: "too large vfCount", YAML: iface(`ifName: ens1f0, vfCount: 4097`), Field: "deviceManagerConfigs.sriov.ifaces[0].vfCount"},
	{Name: "vfCount is text", YAML: iface(`ifName: ens1f0, vfCount: "4"`), Field: "deviceManagerConfigs.sriov.ifaces[0].vfCount", SchemaOnly: true},
	{Name: "no vfCount", YAML: iface(`ifName: ens1f0, mtu: 9000`)},
	{Name: "resize", YAML: iface(`ifName: ens1f0, vfCount: 6, resize: WhenFree`)},
	{Name: "resize without vfCount", YAML: iface(`ifName: ens1f0, resize: WhenFree`), Field: "deviceManagerConfigs.sriov.ifaces[0].resize"},
	{Name: "unknown resize", YAML: iface(`ifName: ens1f0, vfCount: 6, resize: Always`), Field: "deviceManagerConfigs.sriov.ifaces[0].resize"},
	{Name: "PF MTU too small", YAML: iface(`ifName: ens1f0, mtu: 67`), Field: "deviceManagerConfigs.sriov.ifaces[0].mtu"},
	{Name: "PF selector", YAML: pfSelector(`vendorIDs: [15B3], deviceIDs: ["0x101d"], drivers: [mlx5_core], pciAddrs: ["03:00.0"], vfCount: 8, mtu: 9000, resize: WhenFree`)},
	{Name: "PF selector for everything", YAML: pfSelector(`drivers: [], vfCount: 8`), Field: "deviceManagerConfigs.sriov.pfSelectors[0]"},
	{Name: "PF selector with a bad address", YAML: pfSelector(`pciAddrs: ["03:00"]`), Field: "deviceManagerConfigs.sriov.pfSelectors[0].pciAddrs[0]"},
	{Name: "PF selector that resizes to nothing", YAML: pfSelector(`drivers: [ice], resize: WhenFree`), Field: "deviceManagerConfigs.sriov.pfSelectors[0].resize"},
	{Name: "empty PF", YAML: iface(`ifName: "", vfCount: 1`), Field: "deviceManagerConfigs.sriov.ifaces[0].ifName"},
	{Name: "PF too long", YAML: iface(`vfCount: 1, ifName: ` + strings.Repeat("n", 128)), Field: "deviceManagerConfigs.sriov.ifaces[0].ifName"},
	{Name: "PF is a path", YAML: iface(`ifName: ../eth0, vfCount: 1`), Field: "deviceManagerConfigs.sriov.ifaces[0].ifName"},
	{Name: "PF is a dot", YAML: iface(`ifName: ".", vfCount: 1`), Field: "deviceManagerConfigs.sriov.ifaces[0].ifName"},
	{Name: "PF with a colon", YAML: iface(`ifName: "eth0:1", vfCount: 1`), Field: "deviceManagerConfigs.sriov.ifaces[0].ifName"},
	{Name: "the same PF twice", YAML: iface(`ifName: ens1f0, vfCount: 4}, {ifName: ens1f0, vfCount: 2`), Field: "deviceManagerConfigs.sriov.ifaces[1]"},
	{Name: "negative count", YAML: `deviceManagerConfigs: {dummy: {enabled: true, count: -1}}`, Field: "deviceManagerConfigs.dummy.count"},
	{Name: "too large count", YAML: `deviceManagerConfigs: {dummy: {enabled: true, count: 1025}}`, Field: "deviceManagerConfigs.dummy.count"},
	{Name: "enabled omitted", YAML: `deviceManagerConfigs: {dummy: {count: 1}, sriov: {}, netdev: {}, macvlan: {}, ipvlan: {}}`},
	{Name: "physical NICs", YAML: `{deviceManagerConfigs: {netdev: {enabled: true}}, pools: [{name: p, filter: {deviceManagers: [netdev], policyRouted: true}}]}`},

	// Registration.
	{Name: "empty driver name", YAML: `driverName: ""`, Field: "driverName"},
	{Name: "driver name in upper case", YAML: `driverName: NetworkDriver.cilium.io`, Field: "driverName"},
	{Name: "driver name with a slash", YAML: `driverName: cilium.io/networkdriver`, Field: "driverName"},
	{Name: "driver name with two dots", YAML: `driverName: networkdriver..io`, Field: "driverName"},
	{Name: "driver name too long", YAML: `driverName: ` + strings.Repeat("d", 64), Field: "driverName"},
	{Name: "no interval", YAML: `draRegistrationRetryInterval: 0`, Field: "draRegistrationRetryInterval"},
	{Name: "interval too large", YAML: `draRegistrationRetryInterval: 3601`, Field: "draRegistrationRetryInterval"},
	{Name: "negative timeout", YAML: `draRegistrationTimeout: -5`, Field: "draRegistrationTimeout"},
	{Name: "no attempts", YAML: `draRegistrationMaxAttempts: 0`, Field: "draRegistrationMaxAttempts"},
	{Name: "attempts is text", YAML: `draRegistrationMaxAttempts: "10"`, Field: "draRegistrationMaxAttempts", SchemaOnly: true},
}

// selectorCases are node selectors of cluster configs. Field is the path below the selector.
var selectorCases = []specCase{
	{Name: "empty selector", YAML: `{}`},
	{Name: "every operator", YAML: `
matchLabels: {a: "1", example.com/role: "", A_b.c: x.y_z-0}
matchExpressions:
- {key: a, operator: In, values: ["1", ""]}
- {key: example.com/zone, operator: NotIn, values: [z1]}
- {key: b, operator: Exists}
- {key: c, operator: DoesNotExist, values: []}`},
	{Name: "longest key and value", YAML: expression(longKey, `operator: In, values: [`+strings.Repeat("v", 63)+`]`)},
	{Name: "unknown operator", YAML: expression("a", `operator: Contains, values: ["1"]`), Field: "matchExpressions[0].operator"},
	{Name: "operator in lower case", YAML: expression("a", `operator: exists`), Field: "matchExpressions[0].operator"},
	{Name: "operator of a node affinity", YAML: expression("a", `operator: Gt, values: ["1"]`), Field: "matchExpressions[0].operator"},
	{Name: "no operator", YAML: `matchExpressions: [{key: a}]`, Field: "matchExpressions[0].operator"},
	{Name: "second operator", YAML: `matchExpressions: [{key: a, operator: Exists}, {key: b, operator: "?"}]`, Field: "matchExpressions[1].operator"},
	{Name: "In without values", YAML: expression("a", `operator: In`), Field: "matchExpressions[0].values"},
	{Name: "NotIn with no value", YAML: expression("a", `operator: NotIn, values: []`), Field: "matchExpressions[0].values"},
	{Name: "Exists with a value", YAML: expression("a", `operator: Exists, values: ["1"]`), Field: "matchExpressions[0].values"},
	{Name: "DoesNotExist with a value", YAML: expression("a", `operator: DoesNotExist, values: [""]`), Field: "matchExpressions[0].values"},
	{Name: "values is text", YAML: expression("a", `operator: In, values: "1"`), Field: "matchExpressions[0].values", SchemaOnly: true},
	{Name: "value with a space", YAML: expression("a", `operator: In, values: [ok, "a b"]`), Field: "matchExpressions[0].values[1]"},
	{Name: "value too long", YAML: expression("a", `operator: In, values: [`+strings.Repeat("v", 64)+`]`), Field: "matchExpressions[0].values[0]"},
	{Name: "empty key", YAML: expression(`""`, `operator: Exists`), Field: "matchExpressions[0].key"},
	{Name: "key with a space", YAML: expression("a b", `operator: Exists`), Field: "matchExpressions[0].key"},
	{Name: "key with two slashes", YAML: expression("a/b/c", `operator: Exists`), Field: "matchExpressions[0].key"},
	{Name: "key with an upper case domain", YAML: expression("Example.com/a", `operator: Exists`), Field: "matchExpressions[0].key"},
	{Name: "key's name too long", YAML: expression(strings.Repeat("k", 64), `operator: Exists`), Field: "matchExpressions[0].key"},
	{Name: "label value with a slash", YAML: `matchLabels: {a: b/c}`, Field: "matchLabels"},
	{Name: "label value too long", YAML: `matchLabels: {a: ` + strings.Repeat("v", 64) + `}`, Field: "matchLabels"},
	{Name: "empty label key", YAML: `matchLabels: {"": a}`, Field: "matchLabels"},
	{Name: "label key too long", YAML: `matchLabels: {` + strings.Repeat("k", 318) + `: a}`, Field: "matchLabels"},
}

var longKey = strings.Repeat("d", 63) + "." + strings.Repeat("e", 63) + "/" + strings.Repeat("k", 63)

func settings(fields string) string { return "{namespaceSelector: {}, interface: {" + fields + "}}" }

func routes(items string) string {
	return "{namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}, {cidr: 'fd75::/64'}], routes: [" + items + "]}"
}

func subnet(fields string) string {
	return fmt.Sprintf("{namespaceSelector: {}, subnets: [{%s}]}", fields)
}

func expression(key, rest string) string {
	return fmt.Sprintf("matchExpressions: [{key: %s, %s}]", key, rest)
}

var longNode = strings.Repeat("n", 63) + "." + strings.Repeat("o", 63) + "." + strings.Repeat("p", 63) + ".q"

func filter(fields string) string {
	return fmt.Sprintf("pools: [{name: a, filter: {%s}}]", fields)
}

func iface(fields string) string {
	return fmt.Sprintf("deviceManagerConfigs: {sriov: {enabled: true, ifaces: [{%s}]}}", fields)
}

func pfSelector(fields string) string {
	return fmt.Sprintf("deviceManagerConfigs: {sriov: {enabled: true, pfSelectors: [{%s}]}}", fields)
}

// pools generates pools that each have the given number of distinct ifNames values.
func pools(count, names int) string {
	var b strings.Builder
	b.WriteString("pools:\n")
	for i := range count {
		fmt.Fprintf(&b, "- name: pool-%d\n  filter:\n    ifNames:\n", i)
		for j := range names {
			fmt.Fprintf(&b, "    - p%dn%d\n", i, j)
		}
		if names == 0 {
			fmt.Fprintf(&b, "    - only%d\n", i)
		}
	}
	return b.String()
}
