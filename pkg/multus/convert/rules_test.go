// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	startsAsBefore, startsChanged, doesNotStart = "  will start: ", "  will change: ", "  will not start: "
	staticIPAM                                  = "{type: static, addresses: [{address: 10.1.0.5/24}]}"
)

func second(config string) string {
	return definition("red/b", "", "{type: macvlan, master: eth2, "+config+"}")
}

func TestForwarding(t *testing.T) {
	const forwards = `"forwarding":true`
	both := []string{"network of a has interface.forwarding", "network of b has interface.forwarding", forwards, allStart}
	networks := macvlan(staticIPAM) + second("ipam: {}")
	router := func(name, value string) string {
		return pod("a,b", "", "securityContext: {sysctls: [{name: "+name+", value: '"+value+"'}]}")
	}
	tuning := func(sysctl string) string { return "{type: tuning, sysctl: {" + sysctl + ": '1'}}" }
	tuned := func(sysctl string) string {
		return macvlan(staticIPAM, tuning(sysctl)) + second("ipam: {}") + deployment("a,b")
	}
	client := func(via string) string {
		return second("ipam: {type: whereabouts, range: 10.1.0.128/25, routes: [{dst: 10.9.0.0/16, gw: " + via + "}]}")
	}
	gateway := macvlan("{type: static, addresses: [{address: 10.1.0.130/25}]}") + deployment("a")
	requireOutcomes(t, map[string]outcome{
		"no router":          has(networks+deployment("a,b"), "!"+forwards),
		"turned off":         has(networks+router("net.ipv4.ip_forward", "0"), "!"+forwards),
		"the pod's switch":   has(networks+router("net.ipv4.ip_forward", "1"), both...),
		"IPv6":               has(networks+router("net/ipv6/conf/all/forwarding", "1"), both...),
		"one interface":      has(networks+router("net.ipv4.conf.net1.forwarding", "1"), both...),
		"the tuning's":       has(tuned("net.ipv4.ip_forward"), append(both, "!securityContext.sysctls")...),
		"tuning of one link": has(tuned("net.ipv4.conf.IFNAME.forwarding"), both...),
		"NET_ADMIN": has(networks+strings.Replace(router("net.ipv4.ip_forward", "1"), "name: c,",
			"name: c, securityContext: {capabilities: {add: [NET_ADMIN]}},", 1), "!"+forwards),
		"a next hop":       has(gateway+client("10.1.0.130"), forwards, "is the next hop"),
		"another next hop": has(gateway+client("10.1.0.131"), "!"+forwards),
	})
}

func TestDroppedFrames(t *testing.T) {
	adds := func(names string) string { return withContext(deployment("a"), "{capabilities: {add: ["+names+"]}}") }
	port := func(number string) string {
		return strings.Replace(deployment("a"), "{name: c}", "{name: c, ports: [{containerPort: "+number+", protocol: UDP}]}", 1)
	}
	spoofing := macvlan(staticIPAM, "{type: tuning, sysctl: {net.ipv4.conf.IFNAME.proxy_arp: '1'}}")
	requireOutcomes(t, map[string]outcome{
		"NET_RAW":       has(macvlan(staticIPAM)+adds("NET_RAW"), startsChanged, "router advertisements", "allowInfrastructure"),
		"NET_ADMIN too": has(macvlan(staticIPAM)+adds("NET_RAW, NET_ADMIN"), startsAsBefore),
		"no rules":      has(spoofing+adds("NET_RAW"), startsAsBefore),
		"a DHCP server": has(macvlan(staticIPAM)+port("67"), startsChanged, "allowInfrastructure"),
		"a DNS server":  has(macvlan(staticIPAM)+port("53"), startsAsBefore),
	})
}

func TestNumberOfPods(t *testing.T) {
	const chooses = `[{"name": "a", "ips": ["10.1.0.20/24"]}]`
	with := func(networks, spec string) string { return strings.Replace(deployment(networks), recreate, spec, 1) }
	daemonSet := func(networks, spec string) string {
		return strings.Replace(with(networks, spec), "Deployment", "DaemonSet", 1)
	}
	upTo := func(last int) string {
		return macvlan(fmt.Sprintf("{type: host-local, subnet: 10.1.0.0/24, rangeStart: 10.1.0.20, rangeEnd: 10.1.0.%d}", last))
	}
	nodes := func(count int) (text string) {
		for i := range count {
			text += fmt.Sprintf("---\n{apiVersion: v1, kind: Node, metadata: {name: n%d}}\n", i)
		}
		return text
	}
	static := macvlan(staticIPAM)
	bridge := definition("red/a", "", "{type: bridge, bridge: br0, ipam: "+staticIPAM+"}")
	nic := definition("red/a", "", "{type: host-device, device: ens9}")
	ownedBy := func(kind string) string {
		return strings.Replace(pod("a", "", ""), "name: p,", "name: p, ownerReferences: [{controller: true, kind: "+kind+"}],", 1)
	}
	requireOutcomes(t, map[string]outcome{
		"rolling": has(static+with("a", ""), startsChanged, "never ends", "strategy: Recreate",
			"duplicateAddressDetection: Report"),
		"Recreate":            has(static+with("a", recreate), startsAsBefore),
		"the old pod first":   has(static+with("a", "strategy: {rollingUpdate: {maxUnavailable: 1}}, "), startsAsBefore),
		"no pods":             has(static+with("a", "replicas: 0, "), startsAsBefore),
		"a Deployment's pod":  has(static+ownedBy("ReplicaSet"), startsChanged, "unless its Deployment"),
		"a StatefulSet's pod": has(static+ownedBy("StatefulSet"), startsAsBefore),
		"rolling in a range":  has(upTo(250)+with("a", ""), startsAsBefore),
		"rolling, allocated":  has(upTo(250)+with(chooses, ""), startsChanged, "the old pod keeps", "!Report in"),
		"rolling, full range": has(upTo(21)+with("a", "replicas: 2, "), startsChanged, "no address is left"),
		"two static replicas": has(static+with("a", "replicas: 2, "+recreate), startsChanged, "only one of its pods"),

		"one address":      has(upTo(250)+daemonSet(chooses, ""), doesNotStart, "static on a private bridge"),
		"that advice":      has(bridge+daemonSet("a", ""), startsAsBefore),
		"a surge":          has(bridge+daemonSet("a", "updateStrategy: {rollingUpdate: {maxSurge: 1}}, "), "of maxSurge"),
		"one node":         has(upTo(250)+daemonSet(chooses, "")+nodes(1), startsAsBefore),
		"a range of one":   has(upTo(20)+daemonSet("a", ""), doesNotStart, "only one pod"),
		"enough addresses": has(upTo(22)+daemonSet("a", "")+nodes(3), startsAsBefore),
		"too many nodes":   has(upTo(22)+daemonSet("a", "")+nodes(4), doesNotStart, "4 pods share 3 addresses"),
		"unknown nodes":    has(upTo(22)+daemonSet("a", ""), "may start: ", "include the Nodes"),
		"two workloads":    has(upTo(21)+with("a", "replicas: 2, "+recreate)+pod("a", "", ""), "need 3 addresses"),
		"too few NICs":     has(nic+with("a", "replicas: 2, "+recreate)+nodes(1), doesNotStart, "one device of a node"),
		"enough NICs":      has(nic+with("a", "replicas: 2, "+recreate)+nodes(2), "!"+doesNotStart),
	})
}

func TestFixedAddresses(t *testing.T) {
	const whole, low = "{type: whereabouts, range: 10.1.0.0/24}", "{type: whereabouts, range: 10.1.0.0/24, range_end: 10.1.0.99}"
	const probes, setAside = `"duplicateAddressDetection":"Prevent"`, `"staticRanges":[{"from":"10.1.0.200","to":"10.1.0.200"}]`
	const excluded = `"exclude":["10.1.0.200"]`
	asks := func(keys string) string { return deployment(`[{"name": "a", ` + keys + `}]`) }
	chooses := asks(`"ips": ["10.1.0.200/24"]`)
	high := definition("red/b", "", "{type: macvlan, master: eth1, ipam: {type: whereabouts, range: 10.1.0.0/24, range_start: 10.1.0.100}}")
	capable := definition("red/a", "", "{type: macvlan, master: eth1, capabilities: {ips: true}, ipam: "+staticIPAM+"}")
	requireOutcomes(t, map[string]outcome{
		"the default probes": has(macvlan(whole)+deployment("a"), "!"+probes, "!staticRanges", "!exclude\""),
		"a range":            has(macvlan(low), probes),
		"a chosen address":   has(macvlan(whole)+chooses, setAside, probes, startsAsBefore),
		"in another's range": has(macvlan(low)+high+chooses, setAside, excluded, allStart),
		"a pod's router":     has(macvlan(whole)+asks(`"default-route": ["10.1.0.200"]`), excluded, allStart),
		"a definition's own": has(capable+deployment("a"), "!"+unrestricted, startsAsBefore),
		"replaced by a pod":  has(capable+chooses, unrestricted, startsAsBefore),
	})
	var many string
	for i := range 2 * maxStaticRanges {
		many += pod(fmt.Sprintf(`[{"name": "a", "ips": ["10.1.0.%d/24"]}]`, 10+2*i), "", "")
	}
	has(macvlan(whole)+many, allStart, `"to":"10.1.0.72"`).require(t)
}

func TestTrueCauses(t *testing.T) {
	policy := "---\n{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy, metadata: {name: p, namespace: red, " +
		"annotations: {k8s.v1.cni.cncf.io/policy-for: a}}, spec: {podSelector: {}}}\n"
	has(definition("red/a", "", "{type: ovs}")+policy, "its definition red/a is not converted", "!does not define").require(t)
	has(second("ipam: {}")+policy, "does not define").require(t)

	machine := object("kubevirt.io/v1 VirtualMachineInstance", `domain: {}, networks: [{multus: {networkName: "${PROJECT}/a"}}]`)
	result := has(macvlan("{}")+machine, "its networkName has the unresolved parameter ${PROJECT}", "!JSON").require(t)
	require.Equal(t, 1, result.Stopped)
}

func TestRDMAInOpenPool(t *testing.T) {
	input := func(isRDMA string) string {
		return policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}, isRdma: "+isRDMA) +
			definition("red/a", "openshift.io/r", "{plugins: [{type: sriov, ipam: {type: static}}, {type: rdma}]}") +
			deployment(`[{"name": "a", "ips": ["10.1.0.5/24"]}]`)
	}
	const ownClass = `"deviceClassName":"r-red-a.`
	has(input("false"), unrestricted, ownClass, allStart).require(t)
	has(input("true"), unrestricted, "!"+ownClass, "!"+doesNotStart).require(t)
}
