// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// balancersReader gives each network the same status.loadBalancerAddresses.
type balancersReader struct {
	*fakeReader
	addresses []string
}

func (r balancersReader) ListNetworks(ctx context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := r.fakeReader.ListNetworks(ctx)
	for i := range all {
		all[i].Status.LoadBalancerAddresses = r.addresses
	}
	return all, err
}

// besideBalancers resolves the network 10.88.0.0/24, in which LoadBalancer Services have the addresses first to last.
func besideBalancers(t *testing.T, first, last int) *types.Network {
	reader := balancersReader{fakeReader: newReader()}
	reader.networks["open"].Subnets = []v2alpha1.NetworkSubnet{{CIDR: "10.88.0.0/24"}}
	for i := first; i <= last; i++ {
		reader.addresses = append(reader.addresses, fmt.Sprint("10.88.0.", i))
	}
	found, err := newResolver(reader).Resolve(t.Context(), []Query{{Network: "open", Namespace: "team-a"}})
	require.NoError(t, err)
	return found[0]
}

func TestLoadBalancerAddressesAreSkipped(t *testing.T) {
	n := newNode(newObjects(), "node1")
	network := besideBalancers(t, 1, 251)
	preview, err := Preview(network, nil)
	require.NoError(t, err)
	require.Equal(t, "10.88.0.252/24", preview.Addresses[0].String())

	var got []string
	for i := range 3 {
		address, err := n.allocateFrom(t, fmt.Sprint("claim", i), network)
		require.NoError(t, err)
		got = append(got, address)
	}
	require.ElementsMatch(t, []string{"10.88.0.252/24", "10.88.0.253/24", "10.88.0.254/24"}, got)
	_, err = n.allocateFrom(t, "more", network)
	require.ErrorIs(t, err, ErrUnavailable)
	require.ErrorContains(t, err, "LoadBalancer Services have addresses too; to fix it: ask an administrator to keep "+
		"the load balancer's pool and the network's ranges apart")

	address, err := n.allocateFrom(t, "more", besideBalancers(t, 2, 251))
	require.NoError(t, err)
	require.Equal(t, "10.88.0.1/24", address, "its Service is gone")
}

// A tenant can choose the address of a Service, so that must not take an address from another tenant's pod.
func TestLoadBalancerStopsNoPodWithItsOwnAddress(t *testing.T) {
	t.Run("requested", func(t *testing.T) {
		network, err := WithStaticIPs(besideBalancers(t, 1, 254), staticIPs(t, "10.88.0.240"))
		require.NoError(t, err)
		address, err := newNode(newObjects(), "node1").allocateFrom(t, "a", network)
		require.NoError(t, err)
		require.Equal(t, "10.88.0.240/24", address)
	})
	for name, tt := range map[string]struct {
		retains, releases bool
		nextClaim         string
	}{
		"retained":                 {retains: true, releases: true, nextClaim: "second"},
		"retained, after a reboot": {retains: true, nextClaim: "first"},
		"after a reboot":           {nextClaim: "first"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(newObjects(), "node1")
			s := subnet(t, "10.88.0.0/24", "")
			before, next := rowFor("first", s), rowFor(tt.nextClaim, s)
			if tt.retains {
				before, next = podRow("db-0", "first", s), podRow("db-0", tt.nextClaim, s)
			}
			before, err := n.Allocate(t.Context(), before, n.save)
			require.NoError(t, err)
			if tt.releases {
				n.release(t, before)
			}
			had := before.Config.Joined.Addresses
			next.Config.Joined.Offer.LoadBalancers = ipspec.ValidSet([]string{had[0].Addr().String(), "10.88.0.0/25"})
			next, err = n.Allocate(t.Context(), next, n.save)
			require.NoError(t, err)
			require.Equal(t, had, next.Config.Joined.Addresses)
		})
	}
}

func TestSparesAreNoLoadBalancerAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := filledNode(t, "10.0.0.0/22", 80)
		balancers := ipspec.ValidSet([]string{n.warmUp().String(), "10.0.0.0/23"})
		stock := n.spares.subnets[networkSubnet{"storage", n.subnet.Prefix}]
		var found []netip.Addr
		for i := range 60 {
			row := rowFor(fmt.Sprint("claim", i), n.subnet)
			row.Config.Joined.Offer.LoadBalancers = balancers
			addr, _, _ := n.start(row)
			require.False(t, balancers.Contains(addr), addr)
			if i >= maxSpares { // The spares from before the Services are used up.
				found = append(found, stock.free...)
			}
		}
		require.NotEmpty(t, found)
		for _, spare := range found {
			require.False(t, balancers.Contains(spare), "the search keeps %s", spare)
		}
	})
}
