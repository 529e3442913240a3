// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import "testing"

// The report says that a sysctl of conf/all stops at the interface only where the agent makes it stop there.
func TestSysctlOfAllInterfaces(t *testing.T) {
	const onlyHere = "and to no other"
	tuned := func(sysctl string) string {
		return macvlan(staticIPAM, "{type: tuning, sysctl: {"+sysctl+"}}") + deployment("a")
	}
	requireOutcomes(t, map[string]outcome{
		"IPv6 forwarding":     has(tuned("net.ipv6.conf.all.forwarding: '1'"), "!"+onlyHere, startsAsBefore),
		"IPv6 forwarding off": has(tuned("net.ipv6.conf.all.forwarding: '0'"), onlyHere),
		"IPv4 forwarding":     has(tuned("net.ipv4.conf.all.forwarding: '1'"), onlyHere),
		"rp_filter":           has(tuned("net.ipv4.conf.all.rp_filter: '2'"), onlyHere, startsChanged),
	})
}

func TestChainBeginsWithPassthru(t *testing.T) {
	const (
		passthru = "{type: passthru}, "
		link     = "{type: macvlan, master: eth1, ipam: " + staticIPAM + "}"
		early    = "{type: tuning, sysctl: {net.ipv4.conf.default.arp_ignore: '2'}}"
		late     = "{type: tuning, sysctl: {net.ipv4.conf.IFNAME.arp_ignore: '1'}}"
	)
	chain := func(plugins string) string {
		return definition("red/a", "", "{plugins: ["+plugins+"]}") + deployment("a")
	}
	requireOutcomes(t, map[string]outcome{
		"before the main plugin":   has(chain(passthru+link), startsAsBefore, "!passthru"),
		"a default":                has(chain(passthru+early+", "+link), startsAsBefore, `"arp_ignore":"2"`),
		"a later tuning wins":      has(chain(passthru+early+", "+link+", "+late), `"arp_ignore":"1"`),
		"a default comes too late": has(chain(passthru+link+", "+early), "not carried", `!"arp_ignore":`),
		"an MTU comes too early": has(chain(passthru+"{type: tuning, mtu: 1400}, "+link),
			"does not exist yet", "!1400"),
	})
}
