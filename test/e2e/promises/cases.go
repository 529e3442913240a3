// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

// Name identifies a case.
type Name string

// Case is a setting of some fields of a network. [Site.Fill] replaces the placeholders in its texts.
type Case struct {
	Name Name
	// fields are the members of a YAML object.
	fields string
	// The case fits a network that has one of needs, if there are any, and none of excludes.
	needs, excludes []Name
	// The output of Script in the pod must contain Want. That shows that the fields have taken effect.
	Script, Want string
}

func (c Case) fits(n Network) bool {
	return (c.needs == nil || n.Has(c.needs...)) && !n.Has(c.excludes...)
}

// The cases on which the test or other cases depend.
const (
	Macvlan Name = "macvlan"
	Bridge  Name = "bridge"
	ipvlan  Name = "ipvlan"
	vf      Name = "VF"
	Tagged  Name = "VLAN"

	ranges      Name = "range of two addresses"
	wholeSubnet Name = "whole subnet"
	lease       Name = "DHCP"
	// GreedyLease has a DHCP server that offers a route to the pods of the cluster.
	GreedyLease Name = "DHCP with a route to the cluster's pods"
	IPv6Subnet  Name = "IPv6 subnet"
	SLAAC       Name = "SLAAC"

	Spoofing     Name = "allowSpoofing"
	Strict       Name = "Strict policy"
	NoNetRaw     Name = "no NET_RAW"
	ChosenMAC    Name = "chosen MAC address"
	FromNode     Name = "reachableFromNode"
	EgressLimit  Name = "egress limit"
	IngressLimit Name = "ingress limit"

	prevent Name = "duplicates prevented"
	report  Name = "duplicates reported"

	// Mistaken gives its pod the address of the node's file server.
	Mistaken Name = "reachableFromNode with the file server's address"
	// Overlap has the subnet of another node's pods.
	Overlap        Name = "subnet of another node's pods"
	preferredRoute Name = "preferred default route"
	routerDefault  Name = "SLAAC with the default route"
	otherLease     Name = "second DHCP"
	perNode        Name = "prefix for each node"
)

// MAC is the address that the first pod of a network with [ChosenMAC] asks for.
const MAC = "02:00:5e:10:00:07"

// Rate is that of [EgressLimit] and [IngressLimit].
const Rate = "1M"

// onNode limits a device to the site's node.
const onNode = "nodeSelector: {matchLabels: {kubernetes.io/hostname: <node>}}"

// kinds have as many devices as the test has pods at a time.
func kinds() []Case {
	return []Case{
		{Name: Macvlan, fields: "device: {macvlan: {ifName: <nic>, links: 3, mode: bridge}, " + onNode + "}"},
		{Name: Bridge, fields: "device: {bridge: {ifName: <bridge>, links: 3}, " + onNode + "}"},
	}
}

func emulatedKinds() []Case {
	return []Case{
		{Name: ipvlan, fields: "device: {ipvlan: {ifName: <nic>, links: 3, mode: L2}, " + onNode + "}"},
		{Name: vf, fields: "device: {sriov: {ifName: <nic>, vfCount: 3}, " + onNode + "}"},
	}
}

func common() Case       { return Case{Name: "class", fields: "namespaceSelector: {}, deviceClass: {}"} }
func namedPool() Case    { return Case{Name: "named pool", fields: "device: {pool: <pool>}, " + named} }
func tagged() Case       { return Case{Name: Tagged, fields: "vlan: <vlan>"} }
func withSubnet() []Name { return []Name{ranges, wholeSubnet} }

const named = "deviceClass: {podIfName: <if>}"

func ipv4Sources() []Case {
	const address = "ip -4 address show <if>"
	return []Case{
		{Name: ranges, Script: address, Want: "inet <main>.1", fields: `subnets: [{cidr: <main>.0/24, gateway: <main>.1,
			ranges: [{from: <main>.10, to: <main>.12}], exclude: [<main>.11],
			staticRanges: [{from: <main>.50, to: <main>.59}], ` + onNode + "}]"},
		{Name: wholeSubnet, Script: address, Want: "inet <main>.",
			fields: "subnets: [{cidr: <main>.0/24, gateway: <main>.1, exclude: [<main>.2-<main>.9]}]"},
		{Name: lease, Script: address, Want: "inet <main>.1", fields: "dhcp: {sendHostname: true}"},
		{Name: GreedyLease, excludes: []Name{Tagged}, fields: "dhcp: {useRoutes: true}",
			Script: "ip route get 203.0.113.1", Want: "via <main>.1"},
	}
}

func ipv6Sources() []Case {
	const address = "ip -6 address show <if>"
	return []Case{
		{Name: "no IPv6"},
		{Name: IPv6Subnet, Script: address, Want: "inet6 fd00:",
			fields: `subnets: [{cidr: "<prefix>/64", gateway: "<prefix>1"}]`},
		{Name: SLAAC, fields: "slaac: {}", Script: address, Want: "inet6 fd00:"},
	}
}

// options are independent of each other, except as they state. Each goes into about half of the main networks.
func options() []Case {
	const sysctls, link = "cd /proc/sys/net/ipv4/conf/<if> && echo ", "ip -d link show <if>"
	return []Case{
		{Name: Spoofing, fields: "allowSpoofing: true"},
		{Name: "allowInfrastructure", fields: "allowInfrastructure: true"},
		{Name: ChosenMAC, excludes: []Name{ipvlan}, fields: "allowChosenMAC: true", Script: link, Want: MAC},
		{Name: FromNode, needs: []Name{Macvlan}, fields: "reachableFromNode: true"},
		{Name: EgressLimit, fields: "bandwidth: {egress: " + Rate + "}", Script: "tc qdisc show dev <if>", Want: Rate},
		{Name: IngressLimit, fields: "bandwidth: {ingress: " + Rate + "}", Script: "tc qdisc | grep ifb", Want: Rate},
		{Name: Strict, excludes: []Name{Spoofing}, fields: "policy: {mode: Strict}"},
		{Name: "BestEffort policy", excludes: []Name{Strict},
			fields: "policy: {mode: BestEffort, attachments: [default/former-<node>]}"},
		{Name: NoNetRaw, fields: "device: {podCapabilities: None}"},
		{Name: prevent, fields: "duplicateAddressDetection: Prevent"},
		{Name: report, excludes: []Name{prevent}, fields: "duplicateAddressDetection: Report"},
		{Name: "address reuse", needs: append(withSubnet(), IPv6Subnet, SLAAC),
			fields: "addressReuse: {mode: PodName, retain: 1h, maxPerNamespace: 8}"},
		{Name: "MTU", fields: "mtu: 1400", Script: link, Want: "mtu 1400"},
		{Name: "keepOnEth0", fields: "keepOnEth0: [<main>.200]", Script: "ip route get <main>.200", Want: "dev eth0"},
		{Name: "routes", needs: withSubnet(), fields: "routes: [{to: 198.51.100.0/24, via: <main>.1, metric: 7}]",
			Script: "ip route show table all", Want: "198.51.100.0/24 via <main>.1"},
		{Name: "policyRouting", needs: withSubnet(),
			fields: "policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 20}}",
			Script: "ip route show table all", Want: "<site>.0.0/20 via <main>.1"},
		{Name: "forwarding", excludes: []Name{SLAAC}, fields: "interface: {forwarding: true, acceptRA: 0}",
			Script: sysctls + "is $(cat forwarding)", Want: "is 1"},
		{Name: "sysctls", fields: `interface: {arpAnnounce: 2, arpIgnore: 1, rpFilter: 2,
			sysctlIPv4: {arp_accept: "1"}, sysctlIPv6: {proxy_ndp: "1"}}`,
			Script: sysctls + "$(cat arp_announce arp_ignore rp_filter arp_accept ../../../ipv6/conf/<if>/proxy_ndp)",
			Want:   "2 1 2 1 1"},
		{Name: "all frames", excludes: []Name{vf}, fields: "interface: {promiscuous: true, allMulticast: true}",
			Script: link, Want: "ALLMULTI,PROMISC"},
		{Name: "offloads", excludes: []Name{vf}, Script: link, Want: "gso_max_size 32000",
			fields: `interface: {features: {rx-gro: false}, gsoMaxSize: 32000, groMaxSize: 32000,
			gsoIPv4MaxSize: 32000, groIPv4MaxSize: 32000}`},
		{Name: "another name of the NIC", needs: []Name{Macvlan},
			fields: "device: {macvlan: {ifName: absent0}, otherIfNames: [<nic>]}"},
		{Name: "VF settings", needs: []Name{vf},
			fields: "vlanPriority: 3, vlanProtocol: 802.1Q, vf: {spoofCheck: true, maxTxRate: 100}"},
	}
}

// waysToNIC are how another network names the NIC of the main one.
func waysToNIC(kind Case) []Case {
	kind.fields += ", " + named
	return []Case{
		kind,
		{Name: "listed pool", excludes: []Name{ipvlan, vf}, fields: "pools: [<pool>], " + named},
		{Name: "rail", excludes: []Name{ipvlan, vf, perNode, preferredRoute, routerDefault, otherLease},
			fields: "rails: [{pool: <pool>, podIfName: <if>}]"},
	}
}

// roles are the purposes of other networks. Their needs and excludes refer to the main network.
func roles() []Case {
	const withGateway = "subnets: [{cidr: <site>.3.0/24, gateway: <site>.3.1}]"
	onHost := []Name{Macvlan, Bridge}
	return []Case{
		{Name: "plain subnet", fields: "subnets: [{cidr: <site>.2.0/24}]"},
		{Name: Spoofing, fields: "allowSpoofing: true"},
		{Name: perNode, fields: `subnets: [{cidr: <site>.4.0/24,
			perNode: {source: Carved, prefixLength: 28, gatewayOffset: 1, excludeOffsets: [{from: 2, to: 4}]}}]`,
			Script: "ip -4 address show <if>", Want: "/28"},
		{Name: "reachableFromNode with a limit", needs: []Name{Macvlan}, fields: `reachableFromNode: true,
			bandwidth: {egress: 5M}, subnets: [{cidr: <own>.0/24, ranges: [{from: <own>.20, to: <own>.29}]}]`},
		{Name: Mistaken, needs: []Name{Macvlan}, Script: "ip -4 address show <if>", Want: "<own>" + FileServer,
			fields: `reachableFromNode: true, duplicateAddressDetection: Report,
			subnets: [{cidr: <own>.0/24, ranges: [{from: <own>.9, to: <own>.9}]}]`},
		{Name: otherLease, needs: []Name{lease}, excludes: []Name{Tagged}, fields: "dhcp: {}"},
		{Name: Overlap, needs: onHost,
			fields: "subnets: [{cidr: <far pods>.0/24, ranges: [{from: <far pods>.200, to: <far pods>.209}]}]"},
		{Name: preferredRoute, needs: onHost, fields: withGateway + ", routes: [{to: 0.0.0.0/0, preferred: true}]",
			Script: "ip route get 198.51.100.1", Want: "via <site>.3.1"},
		{Name: routerDefault, needs: []Name{SLAAC}, excludes: []Name{Tagged}, fields: "slaac: {defaultRoute: true}",
			Script: "ip route get 2001:db8::1", Want: "dev <if>"},
	}
}
