// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// onlyNetwork is a [Reader] of one network.
type onlyNetwork struct {
	Reader
	spec *v2alpha1.CiliumNetworkDriverNetworkSpec
}

func (o onlyNetwork) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return []v2alpha1.CiliumNetworkDriverNetwork{{ObjectMeta: metav1.ObjectMeta{Name: "storage"}, Spec: *o.spec}}, nil
}

func (o onlyNetwork) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := o.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func TestReplace(t *testing.T) {
	spec := &v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Routes: []v2alpha1.NetworkRoute{{To: "10.0.0.0/8"}},
		Subnets: []v2alpha1.NetworkSubnet{
			{CIDR: "192.0.2.0/24", Gateway: "192.0.2.1",
				Ranges: []v2alpha1.AddressRange{{From: "192.0.2.5", To: "192.0.2.6"}}},
			{CIDR: "198.51.100.0/30", Gateway: "198.51.100.1"},
			{CIDR: "2001:db8::/64"},
		},
	}
	objects := newObjects()
	n := newNode(objects, "node1")
	r := Replacer{Allocator: n.Allocator, Governing: fakenode.OwnPool, Resolver: NewResolver(onlyNetwork{spec: spec},
		func() labels.Set { return nil },
		l2segment.NewTable().Between)}
	found, err := r.Resolver.Resolve(t.Context(), []Query{{Network: "storage"}})
	require.NoError(t, err)
	row := rowFor("a")
	row.Config.Joined = found[0]
	row.Config.Joined.Reservation = &v2alpha1.AddressReservation{Claim: "net", Request: "net"}
	row, err = n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	first := row.Config.Joined

	var foreign []netip.Addr
	var saveErr error
	replace := func() error {
		addr := row.Config.Joined.Addresses[0].Addr()
		foreign = append(foreign, addr)
		err := r.Replace(t.Context(), row, addr, foreign, func(network *types.Network) error {
			require.NoError(t, n.reconcile(t.Context()), "it must leave the new address alone")
			if saveErr != nil {
				return saveErr
			}
			row = row.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
			return n.save(row)
		})
		require.NoError(t, n.CheckOwnership(t.Context(), row))
		require.Len(t, objects.names(), 2, "no other address is allocated or reserved")
		require.Equal(t, first.Addresses[1], row.Config.Joined.Addresses[1])
		return err
	}

	saveErr = errors.New("the disk is full")
	require.ErrorIs(t, replace(), saveErr)
	saveErr = nil
	require.NoError(t, replace())
	require.NotEqual(t, first.Addresses[0], row.Config.Joined.Addresses[0])
	require.Equal(t, first.Routes, row.Config.Joined.Routes)

	spec.Vlan = 9
	require.ErrorContains(t, replace(), "the network has changed")
	spec.Vlan = 0
	spec.Pools = []string{"present"}
	require.ErrorContains(t, replace(), "spec.pools allows only present")
	r.Governing = func(*tables.DRAAllocation) string { return "present" }
	require.NoError(t, replace())
	require.Equal(t, "198.51.100.2/30", row.Config.Joined.Addresses[0].String())
	require.Equal(t, []types.Route{{To: netip.MustParsePrefix("10.0.0.0/8"), Via: netip.MustParseAddr("198.51.100.1")}},
		row.Config.Joined.Routes)
	require.ErrorIs(t, replace(), ErrUnavailable)
}

func TestModeIsStoredAndRangesAreNot(t *testing.T) {
	spec := &v2alpha1.CiliumNetworkDriverNetworkSpec{Subnets: []v2alpha1.NetworkSubnet{{
		CIDR: "10.0.0.0/24", Ranges: []v2alpha1.AddressRange{{From: "10.0.0.10", To: "10.0.0.19"}},
		StaticRanges: []v2alpha1.AddressRange{{From: "10.0.0.53", To: "10.0.0.53"}},
	}}}
	for address, want := range map[string]bool{"10.0.0.1": false, "10.0.0.10": true, "10.0.0.53": true} {
		require.Equal(t, want, netsettings.Of(spec).MayBeInRange(netip.MustParseAddr(address)), address)
	}
	for mode, want := range map[v2alpha1.DuplicateAddressDetection]string{
		"": `{}`, v2alpha1.DetectionReport: `{"duplicateAddressDetection":"Report"}`,
	} {
		spec.DuplicateAddressDetection = mode
		stored, err := json.Marshal(netsettings.Of(spec))
		require.NoError(t, err)
		require.JSONEq(t, want, string(stored))
	}
}
