// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestOnlyItsNamespacesGetANetworksVLAN(t *testing.T) {
	reader := &fakeReader{
		namespaces: map[string]labels.Set{"team-a": {"team": "a"}, "team-b": {"team": "b"}},
		networks: map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{
			"secret":          {NamespaceSelector: selecting("a"), Vlan: 304, Pools: []string{"fast"}},
			"secret-untagged": {NamespaceSelector: selecting("a"), Pools: []string{"fast"}},
			"secret-rails": {
				NamespaceSelector: selecting("a"), Rails: []v2alpha1.NetworkRail{{Pool: "fast", Vlan: new(int32(7))}},
			},
			"shared-a": {NamespaceSelector: selecting("a"), Vlan: 5},
			"shared-b": {NamespaceSelector: selecting("b"), Vlan: 5},
		},
	}
	table := l2segment.NewTable()
	table.Set("node", map[string][]string{"fast": {"eth1"}, "beside": {"eth1"}, "apart": {"eth2"}})
	check := func(namespace, pool string, vlan int) error {
		return newResolverOf(reader, table).CheckVLANs(t.Context(), namespace,
			[]VLANQuery{{Request: "net", Pool: pool, Gets: func(v int) bool { return v == vlan }}})
	}
	for _, vlan := range []int{304, 0, 7} {
		for _, pool := range []string{"fast", "beside"} {
			err := check("team-b", pool, vlan)
			require.ErrorContains(t, err, "claims of namespace team-b may not join")
			require.NotContains(t, err.Error(), "secret")
			require.True(t, problem.IsRefusal(err))
			require.NoError(t, check("team-a", pool, vlan))
		}
		require.NoError(t, check("team-b", "apart", vlan))
	}
	require.NoError(t, check("team-b", "fast", 305), "no network has that VLAN")
	require.NoError(t, check("team-b", "fast", 5), "one of its networks admits the namespace")
	require.ErrorContains(t, check("unreadable", "fast", 5), "read the labels of namespace unreadable")
	reader.err = errors.New("unreachable")
	require.ErrorIs(t, check("team-a", "fast", 305), reader.err)
}

func TestClaimInANetworksVLANKeepsToItsRules(t *testing.T) {
	lan := &v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Vlan: 304, Subnets: []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}},
	}
	check := func(vlan int, choosesMAC bool, address string) error {
		reader := &fakeReader{networks: map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{"lan": lan}}
		return newResolverOf(reader, l2segment.NewTable()).CheckVLANs(t.Context(), "team", []VLANQuery{{
			Pool: "fast", Gets: func(v int) bool { return v == vlan }, ChoosesMAC: choosesMAC,
			Addresses: []types.Address{{Addr: netip.MustParseAddr(address), Bits: 24}},
		}})
	}
	require.NoError(t, check(304, false, "198.51.100.1"))
	require.ErrorContains(t, check(304, false, "192.0.2.1"), "192.0.2.1 is in the subnet of a network")
	require.ErrorContains(t, check(304, true, "198.51.100.1"), "does not let pods choose a MAC address")
	require.NoError(t, check(305, true, "192.0.2.1"), "no network has that VLAN")
	lan.AllowChosenMAC = true
	require.NoError(t, check(304, true, "198.51.100.1"))
}

func TestClaimBringsNoAddressThatAnotherNetworkAllocates(t *testing.T) {
	reader := &fakeReader{networks: map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{"secret": {
		NamespaceSelector: selecting("a"), Vlan: 304, Subnets: []v2alpha1.NetworkSubnet{{
			CIDR: "192.0.2.0/24", Gateway: "192.0.2.1", Ranges: []v2alpha1.AddressRange{{From: "192.0.2.10", To: "192.0.2.19"}},
		}},
	}}}
	const joined = "written"
	reader.networks[joined] = &v2alpha1.CiliumNetworkDriverNetworkSpec{Vlan: 304}
	check := func(vlan int, address string) error {
		return newResolverOf(reader, l2segment.NewTable()).CheckVLANs(t.Context(), "team-b", []VLANQuery{{
			Pool: "fast", Gets: func(v int) bool { return v == vlan }, Joined: joined,
			Addresses: []types.Address{{Addr: netip.MustParseAddr(address), Bits: 24}},
		}})
	}
	err := check(304, "192.0.2.10")
	require.ErrorContains(t, err, "another network on the device's L2 segment allocates 192.0.2.10")
	require.NotContains(t, err.Error(), "secret")
	require.True(t, problem.IsRefusal(err))
	require.NoError(t, check(304, "192.0.2.20"), "the probe decides outside the ranges")
	require.NoError(t, check(305, "192.0.2.10"))
	require.NoError(t, check(304, "192.0.2.1"), "an administrator may make a pod the gateway")
	reader.networkLabels = map[string]string{v2alpha1.LiveNADLabel: "true"} // as after a tenant's edit of the NAD
	require.ErrorContains(t, check(304, "192.0.2.1"), "192.0.2.1 is a gateway of another network")
	require.NoError(t, check(304, "192.0.2.20"))

	reader.annotations = map[string]string{multus.DefinitionsAnnotation: "team-b/clients"}
	require.Error(t, check(304, "192.0.2.1"), "an applied network may admit other namespaces")
	reader.networks = map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{"nad-fedcba9876543210": reader.networks["secret"]}
	require.NoError(t, check(304, "192.0.2.1"), "a tenant may route its own pods")
	reader.annotations[multus.DefinitionsAnnotation] += ",team-bb/clients"
	require.Error(t, check(304, "192.0.2.1"))
}

func TestLiveNADWithoutSubnetsLocksNobodyOut(t *testing.T) {
	const live = "nad-0123456789abcdef"
	check := func(name string, spec v2alpha1.CiliumNetworkDriverNetworkSpec) error {
		spec.NamespaceSelector = selecting("a")
		reader := &fakeReader{
			namespaces: map[string]labels.Set{"team-b": {"team": "b"}},
			networks:   map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{name: &spec},
		}
		return newResolverOf(reader, l2segment.NewTable()).CheckVLANs(t.Context(), "team-b",
			[]VLANQuery{{Pool: "fast", Gets: func(v int) bool { return v == 0 }, ChoosesMAC: true}})
	}
	require.NoError(t, check(live, v2alpha1.CiliumNetworkDriverNetworkSpec{}))
	require.NoError(t, check(live, v2alpha1.CiliumNetworkDriverNetworkSpec{Policy: &v2alpha1.PolicyEnforcement{}}))
	require.ErrorContains(t, check("written", v2alpha1.CiliumNetworkDriverNetworkSpec{}), "may not join")
	for _, spec := range []v2alpha1.CiliumNetworkDriverNetworkSpec{
		{Subnets: []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}},
		{DHCP: &v2alpha1.NetworkDHCP{}},
		{Policy: &v2alpha1.PolicyEnforcement{Mode: v2alpha1.PolicyStrict}},
	} {
		require.ErrorContains(t, check(live, spec), "may not join")
	}
}
