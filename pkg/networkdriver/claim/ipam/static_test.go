// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// staticIPs parses addresses as a claim writes them.
func staticIPs(t testing.TB, written ...string) []types.Address {
	t.Helper()
	parsed := make([]types.Address, len(written))
	for i, s := range written {
		require.NoError(t, parsed[i].UnmarshalText([]byte(s)))
	}
	return parsed
}

// WithStaticIPs leaves only the requested addresses, and each must be assignable in the network.
func TestWithStaticIPs(t *testing.T) {
	network := &types.Network{VLAN: 5, Offer: &types.Offer{Subnets: []types.Subnet{
		subnet(t, "192.0.2.0/24", "192.0.2.1"), subnet(t, "2001:db8::/64", ""),
		subnet(t, "198.51.100.0/24", "198.51.100.1", v2alpha1.AddressRange{From: "198.51.100.10", To: "198.51.100.20"}),
	}, Routes: []types.Route{{To: netip.MustParsePrefix("10.0.0.0/8")}}}}
	same, err := WithStaticIPs(network, nil)
	require.NoError(t, err)
	require.Same(t, network, same)

	chosen, err := WithStaticIPs(network, staticIPs(t, "198.51.100.12"))
	require.NoError(t, err)
	require.Len(t, network.Offer.Subnets, 3, "the original network is unchanged")
	row := rowFor("a")
	row.Config.Joined = chosen
	n := newNode(newObjects(), "node1")
	taken, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	require.Len(t, taken.Config.Joined.Addresses, 2, "the other family is chosen")
	require.Equal(t, netip.MustParsePrefix("198.51.100.12/24"), taken.Config.Joined.Addresses[0])
	require.Equal(t, []types.Route{{To: netip.MustParsePrefix("10.0.0.0/8"), Via: netip.MustParseAddr("198.51.100.1")}}, taken.Config.Joined.Routes)

	chosen, err = WithStaticIPs(network, staticIPs(t, "2001:db8::7", "192.0.2.200"))
	require.NoError(t, err)
	row.Config.Joined = chosen
	n = newNode(newObjects(), "node1")
	taken, err = n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	require.Equal(t, []netip.Prefix{netip.MustParsePrefix("192.0.2.200/24"), netip.MustParsePrefix("2001:db8::7/64")}, taken.Config.Joined.Addresses)

	const notAssignable = "is not assignable in subnet %s: it is excluded, a gateway, the network or broadcast address, " +
		"or belongs to another network; to fix it: choose another address"
	for addr, want := range map[string]string{
		"203.0.113.1":   "is in none of the network's subnets for this node; to fix it: choose an address in 192.0.2.0/24, 198.51.100.0/24",
		"192.0.2.1":     fmt.Sprintf(notAssignable, "192.0.2.0/24"),
		"192.0.2.0":     fmt.Sprintf(notAssignable, "192.0.2.0/24"),
		"192.0.2.255":   fmt.Sprintf(notAssignable, "192.0.2.0/24"),
		"198.51.100.21": fmt.Sprintf(notAssignable, "198.51.100.0/24"),
		"2001:db8::":    fmt.Sprintf(notAssignable, "2001:db8::/64"),
	} {
		_, err := WithStaticIPs(network, staticIPs(t, addr))
		require.EqualError(t, err, "addresses[0]: "+addr+" "+want)
	}
	_, err = WithStaticIPs(&types.Network{}, staticIPs(t, "192.0.2.1"))
	require.EqualError(t, err, "addresses: the network has no subnets, so it cannot assign addresses; to fix it: remove the parameter")
	_, err = WithStaticIPs(&types.Network{Offer: &types.Offer{Subnets: network.Offer.Subnets[:1]}}, staticIPs(t, "2001:db8::7"))
	require.EqualError(t, err, "addresses[0]: cannot assign 2001:db8::7: the network has no subnet of that IP family for this node")
}

// A request for a taken static IP names the holder in the same namespace, and succeeds once the address is free. A
// retry by the holder returns the same address.
func TestAllocateStaticIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n, other := newNode(objects, "node1"), newNode(objects, "node2")
		network, err := WithStaticIPs(rowFor("x", subnet(t, "192.0.2.0/24", "")).Config.Joined, staticIPs(t, "192.0.2.10"))
		require.NoError(t, err)
		static := func(claim string) *tables.DRAAllocation {
			row := rowFor(claim)
			row.Config.Joined = network
			return row
		}
		first, err := other.Allocate(t.Context(), static("first"), other.save)
		require.NoError(t, err)
		again, err := other.Allocate(t.Context(), static("first"), other.save)
		require.NoError(t, err)
		require.Equal(t, first, again)
		require.Len(t, objects.names(), 1)

		_, err = n.Allocate(t.Context(), static("second"), n.save)
		require.EqualError(t, err, "network storage: address 192.0.2.10 is taken by pod default/pod-first (claim first) on node node2; to fix it: "+
			"request another address, or ask an administrator to check CiliumNetworkDriverAddress storage.192.0.2.10")
		require.ErrorIs(t, err, ErrUnavailable)

		other.Release(t.Context(), first)
		second, err := n.Allocate(t.Context(), static("second"), n.save)
		require.NoError(t, err)
		require.Equal(t, []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}, second.Config.Joined.Addresses)
		for _, call := range objects.calls {
			require.NotContains(t, call, "list", "there is nothing to choose from")
		}
	})
}
