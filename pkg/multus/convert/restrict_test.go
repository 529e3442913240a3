// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestrictClaims(t *testing.T) {
	vfs := policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}")
	vlan := func(more string) string {
		return vfs + definition("red/a", "openshift.io/r", "{type: sriov, vlan: 100"+more+"}")
	}
	const ipam = ", ipam: {type: whereabouts, range: 10.1.0.0/24, range_end: 10.1.0.99}"
	for name, c := range map[string]struct {
		input string
		// stops is the reason why the pod will not start. isNamed is true if its definition is the cause.
		stops   string
		isNamed bool
	}{
		"a VLAN alone": {input: vlan("") + deployment("a")},
		"a range":      {input: vlan(ipam) + deployment(`[{"name": "a", "ips": ["10.1.0.5/24"]}]`)},
		"outside the range": {
			input: vlan(ipam) + deployment(`[{"name": "a", "ips": ["10.1.0.200/24"]}]`), stops: "staticRanges",
		},
		"a pod's MAC": {
			input: vlan("") + deployment(`[{"name": "a", "mac": "02:00:00:00:00:07"}]`), stops: "allowChosenMAC",
		},
		"a limit alone":      {input: vfs + pod("", "openshift.io/r: 1", ""), stops: "names no network"},
		"a static address":   {input: vlan(", ipam: {type: static, addresses: [{address: 10.1.0.5/24}]}") + deployment("a")},
		"shared RDMA":        {input: sharedRDMAPolicy + macvlan("{}") + pod("a", "rdma/r: 1", "")},
		"a definition's MAC": {vlan(", mac: '02:00:00:00:00:07'") + deployment("a"), "allowChosenMAC", true},
	} {
		t.Run(name, func(t *testing.T) {
			options := defaults()
			require.Zero(t, mustConvert(t, options, c.input).Stopped, "without the flag")
			options.RestrictClaims = true
			result := mustConvert(t, options, c.input)
			require.Equal(t, c.stops != "", result.Stopped == 1, result.Summary)
			require.Contains(t, fmt.Sprint(result.Summary), c.stops)
			require.Equal(t, c.isNamed, slices.ContainsFunc(result.Report, func(line string) bool {
				return strings.Contains(line, "red/a: stops working")
			}), result.Report)
			output, err := json.Marshal(result.Objects)
			require.NoError(t, err)
			require.Contains(t, string(output), `"claims":"NetworkOnly"`)
			require.NotContains(t, fmt.Sprint(result.Report), "loosened")
		})
	}
}
