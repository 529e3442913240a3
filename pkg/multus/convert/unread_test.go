// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeysThatThePluginIgnores(t *testing.T) {
	const starts, changes = "1 will start,", "will change: "
	user := pod("a", "", "")
	main := func(config string) string { return definition("red/a", "", "{"+config+"}") + user }
	requireOutcomes(t, map[string]outcome{
		"misspelled": has(macvlan("{type: host-local, subnet: 10.1.0.0/24, rangeStart: 10.1.0.5, rangeStop: 10.1.0.9}")+user,
			starts, "rangeStop: ignored: the plugin host-local ignores it too; did you mean rangeEnd?"),
		"in a list": has(macvlan("{type: host-local, ranges: [[{subnet: 10.1.0.0/24, range_end: 10.1.0.9}]]}")+user,
			starts, "did you mean rangeEnd?"),
		"whereabouts": has(macvlan("{type: whereabouts, range: 10.1.0.0/24, rangeStart: 10.1.0.5}")+user,
			starts, "did you mean range_start?"),
		"vlan on macvlan":   has(main("type: macvlan, master: eth1, vlan: 5"), starts, "has never tagged the pods' frames"),
		"a bridge's key":    has(main("type: macvlan, master: eth1, isDefaultGateway: true"), starts, "macvlan ignores it too"),
		"chained":           has(macvlan("{}", "{type: tuning, mut: 1400}")+user, starts, "tuning ignores it too"),
		"IPAM without type": has(macvlan("{subnet: 10.1.0.0/24}")+user, starts, "ignored: an IPAM section without a type"),

		"a lost feature": has(macvlan("{type: host-local, subnet: 10.1.0.0/24, resolvConf: /etc/r}")+user,
			changes, "resolvConf: not carried"),
		"a plugin with forks": has(definition("red/a", "intel.com/r", "{type: sriov, vlan_trunk: '1,2'}")+user,
			"vlan_trunk: not carried"),
	})
}

func TestLimitThatReservesANamedDevice(t *testing.T) {
	resource := func(selectors string) string {
		return pluginConfig(`{"resourceName": "wan", "selectors": {` + selectors + `}}`)
	}
	user := pod("a", "intel.com/wan: 1", "")
	requireOutcomes(t, map[string]outcome{
		"by address": has(resource(`"pciAddresses": ["0000:00:09.0"]`)+
			definition("red/a", "", "{type: host-device, pciBusID: '0000:00:09.0'}")+user,
			`"k8s.v1.cni.cncf.io/resourceName":"intel.com/wan"`, "!its limit", "!will not start: "),
		"by name": has(resource(`"vendors": ["8086"]`)+definition("red/a", "", "{type: host-device, device: eth2}")+user,
			"may start: ", "if the limit only reserves that device, remove it"),
		"another device": has(resource(`"pciAddresses": ["0000:00:08.0"]`)+
			definition("red/a", "", "{type: host-device, pciBusID: '0000:00:09.0'}")+user, "!only reserves"),
	})
}

func TestServiceOnANetwork(t *testing.T) {
	named := func(kind, annotation string) string {
		return macvlan("{}") + fmt.Sprintf("---\n{apiVersion: v1, kind: %s, metadata: {name: s, namespace: red, "+
			"annotations: {%s}}}\n", kind, annotation)
	}
	const noIP, askForPods = "no virtual IP on the network", "the pods that it may create"
	requireOutcomes(t, map[string]outcome{
		"multus-service":     has(named("Service", serviceNetworkAnnotation+": a"), noIP, "services.md", "!"+askForPods),
		"an unknown network": has(named("Service", serviceNetworkAnnotation+": b"), noIP),
		"another proxy":      has(named("Service", "example.com/nets: red/a"), noIP),
		"its endpoints":      has(named("Endpoints", serviceNetworkAnnotation+": a"), "!"+noIP, "!"+askForPods),
		"a controller's":     has(named("ConfigMap", "example.com/network: a"), askForPods),
	})
}

func TestPositionOfAJSONError(t *testing.T) {
	withConfig := func(config string) string {
		return fmt.Sprintf("{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: a}, "+
			"spec: {config: %q}}", config)
	}
	for input, want := range map[string]string{
		withConfig("{\n  \"type\": \"macvlan\"\n  \"master\": \"eth1\"\n}"):     "line 3, column 3: invalid character",
		withConfig(`{"type": "macvlan"`):                                        "line 1, column 19: unexpected EOF",
		object(sriovNetwork, `resourceName: r, metaPlugins: '{"a": 1 "b": 2}'`): "line 1, column 9: invalid character",
		macvlan("{}") + deployment(`{"name" "a"}`):                              "line 1, column 9: invalid character",
	} {
		result := mustConvert(t, defaults(), input)
		require.Contains(t, fmt.Sprint(result.Report, result.Summary), want)
	}
}
