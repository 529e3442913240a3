// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"net/netip"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestSameRouteInTwoVRFs(t *testing.T) {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	check := func(vrfs ...string) error {
		var devices []*wanted
		for i, vrf := range vrfs {
			w := wantVF(t, i, "pf0", `{"network":"lan"}`)
			w.config.Joined = &types.Network{
				Routes: []types.Route{{To: netip.MustParsePrefix("0.0.0.0/0")}},
				Link:   &types.LinkSettings{VRF: types.VRF{Name: vrf}},
			}
			devices = append(devices, w)
		}
		return partialChecker(Params{Allocations: allocations}).
			checkRoutes(db.ReadTxn(), tables.ClaimRef{}, resourceapi.ResourceClaimConsumerReference{}, devices)
	}
	require.NoError(t, check("red", "blue", ""))
	require.ErrorContains(t, check("red", "red"), "already has a route to 0.0.0.0/0")
}

func TestNextHopOfPreferredRoute(t *testing.T) {
	subnet := types.Subnet{Prefix: netip.MustParsePrefix("192.0.2.0/24")}
	join := func(offer *types.Offer, via string) (*types.Network, error) {
		return withPreferredRoutes(&types.Network{Offer: offer},
			[]types.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr(via), Preferred: true}})
	}
	offer := &types.Offer{Subnets: []types.Subnet{subnet}}
	for via, onLink := range map[string]bool{"192.0.2.1": false, "198.51.100.1": true, "0.0.0.0": false} {
		joined, err := join(offer, via)
		require.NoError(t, err)
		route, _ := subnet.Route(joined.Offer.Routes[0])
		require.Equal(t, onLink, route.OnLink, via)
	}
	_, err := join(offer, "192.0.2.255")
	require.ErrorContains(t, err, "must be the address of a router")
	_, err = join(nil, "192.0.2.1")
	require.ErrorContains(t, err, "the network has no IPv4 subnet")
}
