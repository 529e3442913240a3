// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"
)

func TestBandwidth(t *testing.T) {
	const ipam, egress = "{type: host-local, subnet: 10.1.0.0/24}", "egressRate: 10000000, egressBurst: 80000"
	limited := func(fields string) string { return macvlan(ipam, "{type: bandwidth, "+fields+"}") }
	second := func(nad string) string { return strings.Replace(nad, `name: "a"`, `name: "b"`, 1) }
	const absent = `!"bandwidth":`
	requireOutcomes(t, map[string]outcome{
		"both directions": has(limited(egress+", ingressRate: 5000000000, ingressBurst: 80000"),
			`"bandwidth":{"egress":"10M","ingress":"5G"}`, "egressBurst: changed: ", "!not carried"),
		"zero is no limit": has(limited("egressRate: 0, egressBurst: 0"), absent, "!not carried"),
		"too low":          has(limited("egressRate: 9, egressBurst: 9"), absent, "egressRate: not carried: "),
		"of each pod":      has(limited("capabilities: {bandwidth: true}"), absent, "apply only to eth0"),
		"some subnets":     has(limited(egress+", unshapedSubnets: [10.0.0.0/8]"), absent, "applies to all subnets"),
		"equal in a subnet": has(limited(egress)+second(limited(egress)),
			`"bandwidth":{"egress":"10M"}`, "it shares the network"),
		"unequal in a subnet": has(limited(egress)+second(macvlan(ipam)), absent, limitsDiffer, "it shares the network"),
	})
}
