// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// resolveSubnet resolves a network with one subnet, which is given in YAML.
func resolveSubnet(t *testing.T, subnet string) *types.Network {
	t.Helper()
	reader := newReader()
	spec := &v2alpha1.CiliumNetworkDriverNetworkSpec{}
	require.NoError(t, yaml.UnmarshalStrict([]byte("{namespaceSelector: {}, subnets: [{"+subnet+"}]}"), spec))
	reader.networks["n"] = spec
	found, err := newResolver(reader).Resolve(t.Context(), []Query{{"n", "team-a", "fast", ""}})
	require.NoError(t, err)
	return found[0]
}

// allocateFrom returns the first address that a new claim gets.
func (n *node) allocateFrom(t *testing.T, claim string, network *types.Network) (string, error) {
	row := rowFor(claim)
	row.Config.Joined = network
	allocated, err := n.Allocate(t.Context(), row, n.save)
	if err != nil {
		return "", err
	}
	return allocated.Config.Joined.Addresses[0].String(), nil
}

func TestNodeAddressesAreNotAllocated(t *testing.T) {
	network := resolveSubnet(t, "cidr: 10.60.0.0/24, ranges: [{from: 10.60.0.2, to: 10.60.0.30}]")
	var own []netip.Addr
	var readErr error
	for last := range byte(28) {
		own = append(own, netip.AddrFrom4([4]byte{10, 60, 0, 2 + last}))
	}
	n := newNode(newObjects(), "node1")
	n.nodeAddresses = func() ([]netip.Addr, error) { return own, readErr }
	address, err := n.allocateFrom(t, "a", network)
	require.NoError(t, err)
	require.Equal(t, "10.60.0.30/24", address)
	_, err = n.allocateFrom(t, "b", network)
	require.ErrorIs(t, err, ErrUnavailable)

	own = append(own, netip.MustParseAddr("10.60.0.30"))
	_, err = n.allocateFrom(t, "b", network)
	require.ErrorIs(t, err, ErrUnavailable, "the node has every address")
	readErr = errors.New("no socket")
	_, err = n.allocateFrom(t, "b", network)
	require.ErrorIs(t, err, readErr)
}

func TestStaticIPsBesideRange(t *testing.T) {
	const subnet = `cidr: 10.80.0.0/24, gateway: 10.80.0.1, exclude: [10.80.0.101, 10.80.0.201],
  ranges: [{from: 10.80.0.10, to: 10.80.0.11}], staticRanges: [{from: 10.80.0.11, to: 10.80.0.109}]`
	for _, tt := range []struct {
		addr       string
		allowSpare bool
		err        string
	}{
		{"10.80.0.10", false, ""},
		{"10.80.0.100", false, ""},
		{"10.80.0.200", true, ""},
		{"10.80.0.200", false, "list it in the subnet's staticRanges"},
		{"10.80.0.101", true, "it is excluded"},
		{"10.80.0.201", true, "it is excluded"},
		{"10.80.0.1", true, "a gateway"},
		{"10.80.0.255", true, "broadcast"},
	} {
		network := resolveSubnet(t, subnet)
		network.Offer.AllowSpare = tt.allowSpare
		chosen, err := WithStaticIPs(network, staticIPs(t, tt.addr))
		if tt.err != "" {
			require.ErrorContains(t, err, tt.err, tt.addr)
			continue
		}
		require.NoError(t, err, tt.addr)
		require.Equal(t, tt.addr != "10.80.0.10", chosen.OutsideRanges, tt.addr)
		address, err := newNode(newObjects(), "node1").allocateFrom(t, "a", chosen)
		require.NoError(t, err)
		require.Equal(t, tt.addr+"/24", address)
	}

	n := newNode(newObjects(), "node1")
	network := resolveSubnet(t, subnet)
	address, err := n.allocateFrom(t, "a", network)
	require.NoError(t, err)
	require.Equal(t, "10.80.0.10/24", address)
	_, err = n.allocateFrom(t, "b", network)
	require.ErrorIs(t, err, ErrUnavailable, "static ranges are not allocated dynamically")

	_, err = WithStaticIPs(resolveSubnet(t, "cidr: 10.80.0.0/30, staticRanges: [{from: 10.80.0.1, to: 10.80.0.2}]"), nil)
	require.ErrorContains(t, err, "only staticRanges for IPv4")
}
