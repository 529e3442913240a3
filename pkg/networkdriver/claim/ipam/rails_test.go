// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// fabric is an API server with networks and one prefix set, and a node with parents.
type fabric struct {
	fakeReader
	*Resolver
	all     []v2alpha1.CiliumNetworkDriverNetwork
	set     *v2alpha1.CiliumNetworkDriverPrefixSet
	parents map[string]string
}

func newFabric(t *testing.T, spec string) *fabric {
	f := &fabric{}
	f.add(t, "storage", spec)
	f.Resolver = newResolver(f)
	f.Prefixes = &Prefixes{Sets: f, Node: "node1", AddressesOf: func(name string) ([]netip.Prefix, error) {
		return []netip.Prefix{netip.MustParsePrefix("fe80::1/64"), netip.MustParsePrefix(f.parents[name])}, nil
	}}
	return f
}

func (f *fabric) add(t *testing.T, name, spec string) {
	n := v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: name, Generation: 1}}
	n.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	n.Status.ObservedGeneration = 1
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &n.Spec))
	f.all = append(f.all, n)
}

func (f *fabric) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	f.reads = append(f.reads, "networks")
	return f.all, nil
}

func (f *fabric) ListNetwork(_ context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	f.reads = append(f.reads, name)
	isOther := func(n v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Name != name }
	return slices.DeleteFunc(slices.Clone(f.all), isOther), nil
}

func (f *fabric) GetPrefixSet(_ context.Context, name string) (*v2alpha1.CiliumNetworkDriverPrefixSet, error) {
	f.reads = append(f.reads, name)
	if f.set == nil {
		return nil, apierrors.NewNotFound(v2alpha1.Resource(v2alpha1.PrefixSetResource), name)
	}
	return f.set.DeepCopy(), nil
}

func (f *fabric) SavePrefixSet(_ context.Context, set *v2alpha1.CiliumNetworkDriverPrefixSet) error {
	f.reads = append(f.reads, "save")
	f.set = set
	return nil
}

func (f *fabric) assign() {
	for _, p := range f.set.Spec.Prefixes {
		f.set.Status.Assigned = append(f.set.Status.Assigned, p.CIDR)
	}
}

// join resolves one device of each pool. A pool's parent has the pool's name.
func (f *fabric) join(t *testing.T, pools ...string) ([]*types.Network, error) {
	var queries []Query
	for _, pool := range pools {
		queries = append(queries, Query{Network: "storage", Pool: pool, Parent: pool})
	}
	f.reads = nil
	return f.Resolve(t.Context(), queries)
}

func allocateOn(t *testing.T, n *types.Network) *types.Network {
	node := newNode(newObjects(), "node1")
	row := rowFor("claim")
	row.Config.Joined = n
	row, err := node.Allocate(t.Context(), row, node.save)
	require.NoError(t, err)
	require.NoError(t, row.Config.Check())
	return row.Config.Joined
}

func TestNetworkFollowsTheDevice(t *testing.T) {
	f := newFabric(t, `
vlan: 5
rails: [{pool: a}, {pool: b, vlan: 6, podIfName: roce1}]
routes: [{to: 10.0.0.0/8}]
subnets:
- {cidr: 10.0.0.0/16, pool: a, perNode: {prefixLength: 31, gatewayOffset: 1}}
- {cidr: "fd00::/64", pool: b, perNode: {source: Listed, gatewayOffset: 1}}`)
	_, err := f.join(t, "b")
	require.ErrorContains(t, err, "no prefix in fd00::/64; to fix it: list one in CiliumNetworkDriverPrefixSet storage.node1")
	f.set = v2alpha1.NewPrefixSet("storage", "node1")
	f.set.Spec.Prefixes = []v2alpha1.NodePrefix{{CIDR: "10.0.0.0/31"}, {CIDR: "fd00::8/127", Gateway: "fd00::8"}}
	_, err = f.join(t, "a")
	require.ErrorIs(t, err, ErrUnavailable, "a requested prefix is not the node's yet")

	f.assign()
	found, err := f.join(t, "a", "b")
	require.NoError(t, err)
	require.Equal(t, []string{"networks", "storage.node1"}, f.reads)
	route := func(to, via string, inMain bool) types.Route {
		return types.Route{To: netip.MustParsePrefix(to), Via: netip.MustParseAddr(via), AlsoInMain: inMain}
	}
	require.Equal(t, &types.Network{
		VLAN: 5, RailIfName: "a", PolicyRouting: true, Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/31")},
		Routes: []types.Route{route("10.0.0.0/8", "10.0.0.1", false), route("10.0.0.0/16", "10.0.0.1", true)},
		Ranges: ipspec.ValidSet(nil),
	}, allocateOn(t, found[0]))
	require.Equal(t, &types.Network{
		VLAN: 6, RailIfName: "roce1", PolicyRouting: true, Addresses: []netip.Prefix{netip.MustParsePrefix("fd00::9/127")},
		Routes: []types.Route{route("fd00::/64", "fd00::8", true)},
		Ranges: ipspec.ValidSet(nil),
	}, allocateOn(t, found[1]))

	found[0].Offer.AllowSpare = true
	for address, problem := range map[string]string{"10.0.0.1": "not assignable", "10.0.0.2": "subnets for this node"} {
		_, err = WithStaticIPs(found[0], []types.Address{{Addr: netip.MustParseAddr(address)}})
		require.ErrorContains(t, err, problem)
	}
	_, err = f.join(t, "a", "c")
	require.ErrorContains(t, err, "the device is from pool c, but spec.rails allows only a, b")
}

func TestPrefixOfParent(t *testing.T) {
	f := newFabric(t, `{subnets: [{cidr: 10.0.0.0/16,
  perNode: {source: Parent, gatewayOffset: 1, excludeOffsets: [{from: 6, to: 9}]}}]}`)
	for address, problem := range map[string]string{
		"10.0.0.1/31": "a has 10.0.0.1/31, which leaves no address for a pod; to fix it: " + smallParentFix,
		"10.0.0.2/30": "keepAddresses",
		"10.1.0.2/24": "a has no address with a prefix in 10.0.0.0/16",
	} {
		f.parents = map[string]string{"a": address}
		_, err := f.join(t, "a")
		require.ErrorContains(t, err, problem)
		require.NotErrorIs(t, err, ErrUnavailable)
		require.Nil(t, f.set)
	}

	f.parents = map[string]string{"a": "10.0.1.2/29", "b": "10.0.2.5/29"}
	_, err := f.join(t, "a", "b")
	require.ErrorIs(t, err, ErrUnavailable)
	f.assign()
	found, err := f.join(t, "a", "b")
	require.NoError(t, err)
	require.NotContains(t, f.reads, "save")
	for i, want := range []string{"[10.0.1.3-10.0.1.5]", "[10.0.2.2-10.0.2.4]"} {
		require.Len(t, found[i].Offer.Subnets, 1)
		require.Equal(t, want, fmt.Sprint(found[i].Offer.Subnets[0].Addresses.Ranges()))
	}

	f.parents["a"] = "10.0.1.2/24"
	_, err = f.join(t, "a")
	require.ErrorIs(t, err, ErrUnavailable)
	require.Equal(t, []v2alpha1.NodePrefix{{CIDR: "10.0.2.0/29", Parent: "b"}, {CIDR: "10.0.1.0/24", Parent: "a"}},
		f.set.Spec.Prefixes)
}

func TestDisjointNetworkIsReadAlone(t *testing.T) {
	const spec = `{subnets: [{cidr: 10.0.0.0/24}]}`
	f := newFabric(t, spec)
	f.all[0].Status.DisjointGeneration = 1
	for _, read := range []string{"networks", "storage"} {
		_, err := f.join(t, "a", "b")
		require.NoError(t, err)
		require.Equal(t, []string{read}, f.reads)
	}

	// The operator has accepted an older network's change, and stopped before it removed the mark.
	f.add(t, "older", spec)
	joinOlder := func() error {
		_, err := newResolver(f).Resolve(t.Context(), []Query{{Network: "older"}})
		return err
	}
	require.ErrorContains(t, joinOlder(), "it overlaps a network that the operator has not checked again")

	f.all[0].Generation++
	require.NoError(t, joinOlder())
	_, err := f.join(t, "a")
	require.Contains(t, problem.Confidential(err), "the older network older has addresses")
	require.Equal(t, []string{"storage", "networks"}, f.reads)
}
