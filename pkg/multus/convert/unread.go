// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// This file reports the keys that the converter has not read.

// keysOfPlugin returns all keys that a CNI or IPAM plugin reads, as of containernetworking/plugins 1.10 and whereabouts
// 0.9. It returns nil for other plugins, and for those with widespread forks, such as sriov-cni.
func keysOfPlugin(plugin string) []string {
	const route = " routes dst gw mtu advmss priority table scope"
	byPlugin := map[string]string{
		pluginMacvlan:    "master mode mtu mac linkInContainer bcqueuelen",
		pluginIPvlan:     "master mode mtu linkInContainer",
		pluginVLAN:       "master mtu vlanId linkInContainer",
		pluginHostDevice: "device deviceID hwaddr kernelpath pciBusID useInterfaceNetwork",
		pluginBridge: "bridge disableContainerInterface enabledad forceAddress hairpinMode ipMasq ipMasqBackend " +
			"isDefaultGateway isGateway macspoofchk mtu portIsolation preserveDefaultVlan promiscMode vlan vlanTrunk " +
			"id minID maxID",
		"tuning":      "allmulti dataDir mac mtu promisc sysctl txQLen",
		"sbr":         "addSourceHints gateways table",
		"vrf":         "table vrfname",
		ipamHostLocal: "dataDir gateway rangeEnd rangeStart ranges resolvConf subnet" + route,
		ipamStatic:    "address addresses gateway" + route,
		ipamDHCP:      "daemonSocketPath fromArg option priority provide request skipDefault value",
		ipamWhereabouts: "address addresses configuration_path datastore enable_overlapping_ranges etcd_ca_cert_file " +
			"etcd_cert_file etcd_host etcd_key_file etcd_password etcd_username exclude gateway ipRanges kubernetes " +
			"leader_lease_duration leader_renew_deadline leader_retry_period log_file log_level network_name " +
			"node_slice_size range range_end range_start reconciler_cron_expression sleep_for_race" + route,
	}
	keys := byPlugin[plugin]
	if keys == "" {
		return nil
	}
	return strings.Fields(keys + " name type args capabilities dns ipam prevResult runtimeConfig")
}

// noteUnread reports each key that nothing has read. One that its plugin ignores too changes nothing for the pods.
func (f *fields) noteUnread() {
	known := keysOfPlugin(f.plugin)
	// Reporting a key marks it as read, so the list must not be computed again for each key.
	var unset []string
	for _, key := range slices.Sorted(maps.Keys(f.read)) {
		if _, isSet := f.values[key]; !isSet {
			unset = append(unset, key)
		}
	}
	for _, key := range f.unreadKeys() {
		meant := similarKey(key, unset)
		isKnown := slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, key) })
		switch {
		case known != nil && !isKnown:
			f.ineffective(key, "the plugin "+f.plugin+" ignores it too"+f.hintAt(key, meant))
		case meant != "" && simplify(meant) == simplify(key):
			f.dropped(key, "the field is unknown; did you mean %s?", meant)
		default:
			f.dropped(key, "the driver has no such setting")
		}
	}
}

// hintAt says what the author of an ignored key has probably wanted.
func (f *fields) hintAt(key, meant string) string {
	switch {
	case meant != "":
		return "; did you mean " + meant + "?"
	case strings.HasPrefix(simplify(key), "vlan") && (f.plugin == pluginMacvlan || f.plugin == pluginIPvlan):
		return ", so it has never tagged the pods' frames; for a VLAN, set master to a VLAN interface, such as eth0.100"
	}
	return ""
}

// similarKey returns the unset key that is most like an unknown one, or "".
func similarKey(key string, unset []string) string {
	const leastInCommon = 4
	key = simplify(key)
	inCommon := func(other string) (n int) {
		other = simplify(other)
		for n < min(len(key), len(other)) && key[n] == other[n] {
			n++
		}
		return n
	}
	distance := func(other string) int { return max(len(simplify(other))-len(key), len(key)-len(simplify(other))) }
	var similar []string
	for _, other := range unset {
		if inCommon(other) >= min(leastInCommon, len(key)) {
			similar = append(similar, other)
		}
	}
	if len(similar) == 0 {
		return ""
	}
	return slices.MinFunc(similar, func(a, b string) int {
		return cmp.Or(cmp.Compare(inCommon(b), inCommon(a)), cmp.Compare(distance(a), distance(b)))
	})
}

// simplify removes the differences between a key and its usual misspellings.
func simplify(key string) string {
	return strings.TrimSuffix(strings.ReplaceAll(strings.ToLower(key), "_", ""), "s")
}
