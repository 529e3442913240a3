// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func repeated(n int, format string) (items string) {
	for i := range n {
		items += fmt.Sprintf(format+", ", i)
	}
	return items
}

// The rules stay within the API server's budget at run time, on both sides of the size at which it skips some of them.
func TestManySubnets(t *testing.T) {
	server := newServer(t, v2alpha1.NetworkKind)
	const rack = `{cidr: 10.0.%d.0/24, gateway: 10.0.%[1]d.1, ranges: [{from: 10.0.%[1]d.9, to: 10.0.%[1]d.99}],
		exclude: [10.0.%[1]d.20-10.0.%[1]d.29], nodeSelector: {matchLabels: {rack: r%[1]d}}}`
	routes := "routes: [" + repeated(32, "{to: 10.1.%d.0/24, via: 10.0.%[1]d.1}") + "], "
	for _, n := range []int{9, 64, 256} {
		object, network := decodeNetwork(t, "n", routes+"subnets: ["+repeated(n, rack)+"]")
		require.Empty(t, server.admit(t, object))
		require.NoError(t, network.Validate())
	}
	_, network := decodeNetwork(t, "n", "subnets: ["+repeated(255, rack)+"{cidr: 10.0.7.0/25}]")
	require.ErrorContains(t, network.Validate(), "it overlaps 10.0.7.0/24")
	object, _ := decodeNetwork(t, "n", "subnets: ["+repeated(256, rack)+"{cidr: 10.9.0.0/24}]")
	require.ErrorContains(t, server.admit(t, object).ToAggregate(), "at most 256")
	_, network = decodeNetwork(t, "n", "subnets: ["+repeated(17, "{cidr: 10.%d.0.0/24, perNode: {source: Listed}}")+"]")
	require.ErrorContains(t, network.Validate(), "would need 17 routes")
}

func TestConflictsOfRails(t *testing.T) {
	_, rails := decodeNetwork(t, "rails", `rails: [{pool: a, vlan: 1}, {pool: b, vlan: 2}],
		subnets: [{cidr: 10.0.0.0/16, pool: a}, {cidr: 10.1.0.0/16, pool: b, perNode: {prefixLength: 31}}]`)
	apart := func(_, _ []string) string { return "" }
	for fields, want := range map[string]struct{ conflicts, disjoint bool }{
		"vlan: 2":                     {true, false},
		"rails: [{pool: b, vlan: 2}]": {true, false},
		"vlan: 2, pools: [a]":         {false, false},
		"vlan: 1":                     {false, true},
		"vlan: 0":                     {false, true},
	} {
		_, other := decodeNetwork(t, "other", fields+", subnets: [{cidr: 10.1.5.0/24}]")
		all := []v2alpha1.CiliumNetworkDriverNetwork{rails, other}
		require.Equal(t, want.conflicts, rails.Conflict(all, apart) != "", fields)
		require.Equal(t, want.conflicts, other.HasOverlap(all, apart), fields)
		require.Equal(t, want.disjoint, rails.IsDisjoint(all), fields)
	}
	_, spare := decodeNetwork(t, "spare", "subnets: [{cidr: 10.0.0.0/24, ranges: [{from: 10.0.0.5, to: 10.0.0.9}]}]")
	require.False(t, spare.IsDisjoint(nil))
}
