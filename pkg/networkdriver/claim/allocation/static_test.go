// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestStaticIPOutsideRangesNeedsClaimsAny(t *testing.T) {
	set := func(addresses string) *netipx.IPSet {
		var b netipx.IPSetBuilder
		b.AddRange(netipx.MustParseIPRange(addresses))
		set, err := b.IPSet()
		require.NoError(t, err)
		return set
	}
	prepare := func(rule string) error {
		f := newFixture(t, "a")
		f.Networks.Rules["pool"] = rule
		f.Networks.ByName["storage"] = &types.Network{Offer: &types.Offer{
			Subnets: []types.Subnet{{Prefix: netip.MustParsePrefix("10.80.0.0/24"), Addresses: set("10.80.0.10-10.80.0.11")}},
			Spare:   set("10.80.0.12-10.80.0.254"),
		}}
		_, err := f.Prepare(t.Context(),
			newClaim("c", with("net", "a"), fromClaim(`{"network":"storage","addresses":["10.80.0.200"]}`)))
		return err
	}
	require.NoError(t, prepare(v2alpha1.ClaimsAny))
	require.ErrorContains(t, prepare(v2alpha1.ClaimsNetworkOnly), "staticRanges")
}
