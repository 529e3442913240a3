// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

type fakeReader struct {
	networks   map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec
	namespaces map[string]labels.Set
	// generation is the generation of every network. The operator has observed none of them.
	generation int64
	// annotations and networkLabels are those of every network.
	annotations, networkLabels map[string]string
	err                        error
	reads                      []string
}

func (r *fakeReader) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	r.reads = append(r.reads, "networks")
	var all []v2alpha1.CiliumNetworkDriverNetwork
	for name, spec := range r.networks {
		network := v2alpha1.CiliumNetworkDriverNetwork{Spec: *spec}
		network.Name = name
		network.Generation = r.generation
		network.Annotations = r.annotations
		network.Labels = r.networkLabels
		all = append(all, network)
	}
	return all, r.err
}

func (r *fakeReader) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := r.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func (r *fakeReader) NamespaceLabels(_ context.Context, namespace string) (labels.Set, error) {
	r.reads = append(r.reads, "namespace "+namespace)
	set, ok := r.namespaces[namespace]
	if !ok {
		return nil, errors.New("unreachable")
	}
	return set, nil
}

func selecting(team string) *v2alpha1.LabelSelector {
	return &v2alpha1.LabelSelector{MatchLabels: map[string]v2alpha1.LabelValue{"team": v2alpha1.LabelValue(team)}}
}

func newReader() *fakeReader {
	return &fakeReader{
		networks: map[string]*v2alpha1.CiliumNetworkDriverNetworkSpec{
			"open": {NamespaceSelector: &v2alpha1.LabelSelector{}},
			"storage": {NamespaceSelector: selecting("a"), Pools: []string{"fast", "faster"}, Vlan: 7, VlanPriority: 3, VlanProtocol: v2alpha1.VlanProtocol8021ad,
				MTU: 9000, VF: &v2alpha1.NetworkVF{Trust: ptr.To(true), SpoofCheck: ptr.To(false), LinkState: v2alpha1.LinkStateAuto, MaxTxRate: ptr.To[int32](100)},
				Interface: &v2alpha1.NetworkInterface{ARPIgnore: ptr.To[int32](1), Forwarding: ptr.To(true)}},
			"plain": {NamespaceSelector: selecting("a"), Vlan: 8, VlanProtocol: v2alpha1.VlanProtocol8021Q},
			"bad":   {NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: []v2alpha1.NetworkSubnet{{CIDR: "::1/128"}}},
			"none":  {},
		},
		namespaces: map[string]labels.Set{"team-a": {"team": "a"}, "team-b": {"team": "b"}},
	}
}

func newResolver(r Reader) *Resolver { return newResolverOf(r, l2segment.NewTable()) }

func newResolverOf(r Reader, table *l2segment.Table) *Resolver {
	return NewResolver(r, func() labels.Set { return labels.Set{"rack": "r1", "kind": "fast"} }, table.Between)
}

func TestResolve(t *testing.T) {
	reader := newReader()
	found, err := newResolver(reader).Resolve(t.Context(), []Query{
		{"storage", "team-a", "fast", ""}, {"plain", "team-a", "slow", ""}, {"storage", "team-a", "faster", ""}, {"open", "team-a", "fast", ""},
	})
	require.NoError(t, err)
	for _, n := range found {
		require.NotNil(t, n.Ranges)
		n.Ranges = nil
	}
	storage := &types.Network{VLAN: 7, VLANPriority: 3, VLANProtocol: "802.1ad", MTU: 9000,
		VF:        types.VFRights{Trust: ptr.To(true), SpoofCheck: ptr.To(false), LinkState: "Auto", MaxTxRate: ptr.To(100)},
		Interface: types.InterfaceSettings{ARPIgnore: ptr.To(1), Forwarding: ptr.To(true)}}
	require.Equal(t, []*types.Network{storage, {VLAN: 8}, storage, {}}, found)
	for _, n := range found {
		require.NoError(t, types.DeviceConfig{Network: "n", Joined: n}.Check(), "what is resolved can be stored")
	}
	require.Equal(t, []string{"networks", "namespace team-a"}, reader.reads, "each is read once")

	reader.reads = nil
	_, err = newResolver(reader).Resolve(t.Context(), []Query{{"open", "elsewhere", "fast", ""}})
	require.NoError(t, err)
	require.Equal(t, []string{"networks"}, reader.reads, "a network for all namespaces asks for no labels")
}

func TestResolveByNamespaceName(t *testing.T) {
	reader := newReader()
	byName := map[string]v2alpha1.LabelValue{"kubernetes.io/metadata.name": "team-b"}
	reader.networks["open"].NamespaceSelector.MatchLabels = byName
	join := func(namespace string) error {
		_, err := newResolver(reader).Resolve(t.Context(), []Query{{"open", namespace, "fast", ""}})
		return err
	}
	require.NoError(t, join("team-b"))
	require.ErrorContains(t, join("team-a"), "may not join it")
	require.Equal(t, []string{"networks", "networks"}, reader.reads)

	byName["team"] = "a"
	require.ErrorContains(t, join("team-b"), "may not join it")
	require.Contains(t, reader.reads, "namespace team-b", "any other label can change")
}

// A device gets one address of each IP family that has a subnet for its node. The result names a family that only other
// nodes have.
func TestResolveForTheNode(t *testing.T) {
	here := map[string]v2alpha1.LabelValue{"rack": "r1"}
	elsewhere := map[string]v2alpha1.LabelValue{"rack": "r2"}
	for _, tt := range []struct {
		v4, v6 map[string]v2alpha1.LabelValue
		lacks  types.Family
		err    string
	}{
		{nil, nil, "", ""},
		{here, here, "", ""},
		{here, elsewhere, types.IPv6, ""},
		{elsewhere, nil, types.IPv4, ""},
		{elsewhere, elsewhere, "", "network racks: no subnet selects this node; to fix it: check spec.subnets[].nodeSelector"},
	} {
		reader := newReader()
		subnet := func(cidr string, nodes map[string]v2alpha1.LabelValue) v2alpha1.NetworkSubnet {
			s := v2alpha1.NetworkSubnet{CIDR: cidr}
			if nodes != nil {
				s.NodeSelector = &v2alpha1.SubnetNodeSelector{MatchLabels: nodes}
			}
			return s
		}
		reader.networks["racks"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{},
			Subnets: []v2alpha1.NetworkSubnet{subnet("192.0.2.0/24", tt.v4), subnet("2001:db8::/64", tt.v6)}}
		found, err := newResolver(reader).Resolve(t.Context(), []Query{{"racks", "team-a", "fast", ""}})
		if tt.err != "" {
			require.EqualError(t, err, tt.err)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, tt.lacks, found[0].Lacks)
		want := 2
		if tt.lacks != "" {
			want = 1
		}
		require.Len(t, found[0].Offer.Subnets, want)
		n := newNode(newObjects(), "node1")
		row := rowFor("a")
		row.Config.Joined = found[0]
		taken, err := n.Allocate(t.Context(), row, n.save)
		require.NoError(t, err)
		require.Len(t, taken.Config.Joined.Addresses, want)
		require.Equal(t, tt.lacks, taken.Config.Joined.Lacks)
	}
}

func TestResolveRefuses(t *testing.T) {
	for want, q := range map[string]Query{
		"network gone: there is no CiliumNetworkDriverNetwork of this name":                                                                                           {"gone", "team-a", "fast", ""},
		"network storage: claims of namespace team-b may not join it: its spec.namespaceSelector excludes them":                                                       {"storage", "team-b", "fast", ""},
		"network storage: read the labels of namespace x to check spec.namespaceSelector: unreachable":                                                                {"storage", "x", "fast", ""},
		"network storage: the device is from pool slow, but spec.pools allows only fast, faster":                                                                      {"storage", "team-a", "slow", ""},
		"network bad: the CiliumNetworkDriverNetwork is not valid: spec.subnets[0].cidr: Invalid value: \"::1/128\": must be unicast, and not loopback or link-local": {"bad", "team-a", "fast", ""},
		"network none: the CiliumNetworkDriverNetwork is not valid: spec.namespaceSelector: Required value":                                                           {"none", "team-a", "fast", ""},
	} {
		_, err := newResolver(newReader()).Resolve(t.Context(), []Query{q})
		require.EqualError(t, err, want)
	}
	reader := newReader()
	reader.err = errors.New("unreachable")
	_, err := newResolver(reader).Resolve(t.Context(), []Query{{"storage", "team-a", "fast", ""}})
	require.EqualError(t, err, "network storage: read the CiliumNetworkDriverNetworks: unreachable")
}

// The operator has judged no network here, as when it is down.
func TestResolveHoldsBackAnOverlap(t *testing.T) {
	list := &clusterranges.List{
		Pods:     []netip.Prefix{netip.MustParsePrefix("10.244.0.0/20")},
		Services: []netip.Prefix{netip.MustParsePrefix("192.168.200.0/24")},
		Nodes:    []netip.Prefix{netip.MustParsePrefix("192.168.1.0/24")},
	}
	for cidr, isHeldBack := range map[string]bool{"10.244.3.0/24": true, "10.9.0.0/24": false, "192.168.0.0/16": false} {
		reader := newReader()
		reader.networks["open"].Subnets = []v2alpha1.NetworkSubnet{{CIDR: cidr}}
		resolver := newResolver(reader)
		resolver.ClusterRanges = func() *clusterranges.List { return list }
		_, err := resolver.Resolve(t.Context(), []Query{{"open", "team-a", "fast", ""}})
		if isHeldBack {
			require.ErrorContains(t, err, "overlaps a range of the cluster", cidr)
		} else {
			require.NoError(t, err, cidr)
		}
	}
}

// Addresses are reserved only if the network enables address reuse.
func TestResolveReuse(t *testing.T) {
	reader := newReader()
	for mode, want := range map[string]bool{"": false, v2alpha1.AddressReuseNone: false, v2alpha1.AddressReusePodName: true} {
		spec := &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}}
		if mode != "" {
			spec.AddressReuse = &v2alpha1.NetworkAddressReuse{Mode: mode}
		}
		reader.networks["db"] = spec
		found, err := newResolver(reader).Resolve(t.Context(), []Query{{"db", "team-a", "fast", ""}})
		require.NoError(t, err)
		require.Equal(t, want, found[0].Offer.Reserve, mode)
	}
}

func requireConflict(t *testing.T, err error, detail string) {
	t.Helper()
	require.ErrorContains(t, err, "cannot join the network because of a conflict")
	require.Equal(t, detail, problem.Confidential(err))
}

// The newer of two overlapping networks on one L2 segment is rejected, even without the operator.
func TestResolveConflict(t *testing.T) {
	reader := newReader()
	subnets := []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	reader.networks["one"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets}
	reader.networks["two"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets}
	_, err := newResolver(reader).Resolve(t.Context(), []Query{{"one", "team-a", "fast", ""}})
	require.NoError(t, err)
	_, err = newResolver(reader).Resolve(t.Context(), []Query{{"two", "team-a", "fast", ""}})
	requireConflict(t, err, "the older network one has addresses of 192.0.2.0/24 too, in the same VLAN and on a common pool")
}

// The newer of two networks is rejected if their pools share a PF on the node. The older one needs the overlap check,
// because devices may have got addresses from the newer one before the pools changed.
func TestResolveConflictOnSharedPF(t *testing.T) {
	reader := newReader()
	subnets := []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	reader.networks["one"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets, Pools: []string{"fast"}}
	reader.networks["two"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets, Pools: []string{"slow"}}
	table := l2segment.NewTable()
	for _, shared := range []bool{false, true} {
		table.Set("n1", map[string][]string{"fast": {"eth0"}, "slow": {map[bool]string{false: "eth1", true: "eth0"}[shared]}})
		found, err := newResolverOf(reader, table).Resolve(t.Context(), []Query{{"one", "team-a", "fast", ""}})
		require.NoError(t, err)
		require.Equal(t, shared, found[0].Offer.NeedsOverlapCheck)
		_, err = newResolverOf(reader, table).Resolve(t.Context(), []Query{{"two", "team-a", "slow", ""}})
		if !shared {
			require.NoError(t, err, "pools of their own")
			continue
		}
		requireConflict(t, err, "the older network one has addresses of 192.0.2.0/24 too, "+
			"in the same VLAN and on one L2 segment: pools slow and fast have devices of PF eth0 on node n1")
	}
}

// After a change, the older network is rejected too, until the operator has checked whether pods got its addresses from
// the newer one.
func TestResolveChangedIntoConflict(t *testing.T) {
	reader := newReader()
	subnets := []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	reader.networks["one"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets}
	reader.networks["two"] = &v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}, Subnets: subnets}
	reader.generation = 2
	_, err := newResolver(reader).Resolve(t.Context(), []Query{{"one", "team-a", "fast", ""}})
	requireConflict(t, err, "network two has addresses of 192.0.2.0/24 too, in the same VLAN and on a common pool, "+
		"and the operator has not said yet whether pods use any of them")
	delete(reader.networks, "two")
	found, err := newResolver(reader).Resolve(t.Context(), []Query{{"one", "team-a", "fast", ""}})
	require.NoError(t, err, "a single network does not need the operator")
	require.True(t, found[0].Offer.NeedsOverlapCheck, "devices may have addresses from a deleted network")
	reader.generation = 0
	found, err = newResolver(reader).Resolve(t.Context(), []Query{{"one", "team-a", "fast", ""}})
	require.NoError(t, err)
	require.False(t, found[0].Offer.NeedsOverlapCheck)
}
