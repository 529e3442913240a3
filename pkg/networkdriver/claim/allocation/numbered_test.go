// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestLimitsGiveNumberedInterfaces(t *testing.T) {
	// The first container has a limit of 2, and the second a limit of 1.
	const first, second = "container-0-request-0", "container-1-request-0"
	for class, want := range map[string][]string{
		`{"network":"data","podIfName":"data"}`:            {"data", "data-1", "data-2"},
		`{"network":"data","podIfName":"fifteen-letters"}`: {"fifteen-letters", "fifteen-lette-1", "fifteen-lette-2"},
		`{"network":"data"}`:                               {"", "", ""},
	} {
		f := newFixture(t, "a", "b", "c")
		f.Networks.ByName["data"] = &types.Network{Routes: []types.Route{{To: netip.MustParsePrefix("10.0.0.0/8")}}}
		claim := newClaim("c", with(first, "c"), with(first, "a"), with(second, "b"), fromClass(class))
		claim.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
		for range 2 {
			_, err := f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			for i, device := range []string{"c", "a", "b"} {
				config := f.Row(device).Config
				require.Equal(t, want[i], config.LinkName())
				require.Equal(t, i > 0, config.InPod().PolicyRouting)
				require.Equal(t, f.Row("c").Config.Asked(), config.Asked(), "a restarted agent compares this with the claim")
			}
		}
	}
}

// Release 0.6.0 must go on reading the claims that it can prepare.
func TestSingleInterfacesAreNotNumbered(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	f.Networks.ByName["data"] = &types.Network{}
	claim := newClaim("c", with("named", "a"), with("net", "b"), with("net", "c"), fromClass(`{"network":"data"}`),
		fromClass(`{"podIfName":"data"}`, "named"))
	claim.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	for _, row := range f.Rows() {
		require.Nil(t, row.Config.Numbered)
	}
}

func TestNumberedNamesDoNotCollide(t *testing.T) {
	f := newFixture(t, "a", "b", "c", "d")
	claim := newClaim("c", with("one", "a"), with("one", "b"), with("two", "c"), with("two", "d"),
		fromClass(`{"podIfName":"fronthaul-net-a"}`, "one"), fromClass(`{"podIfName":"fronthaul-net-b"}`, "two"))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "fronthaul-net-1", f.Row("b").Config.LinkName())
	require.Equal(t, "fronthaul-net-2", f.Row("d").Config.LinkName())
}
