// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
)

// Claims that are written for Cilium's own driver give each device the parameters of its request, and each claim
// reports only its own devices.
func TestClaimsOfCiliumsDriver(t *testing.T) {
	const (
		left  = `{"podIfName": "left", "ipv4Addr": "10.1.0.5/24", "ipv6Addr": "fd01::5/64"}`
		right = `{"podIfName": "right", "ipv6Addr": "fd02::5/64"}`
		tuned = `{"interfaceSysctlIPv4": {"arp_notify": "1"}, "interfaceSysctlIPv6": {"hop_limit": "9"}}`
	)
	const wantLeft, wantRight = `"left" [10.1.0.5/24 fd01::5/64] map[] map[]`, `"right" [fd02::5/64] map[] map[]`
	const wantTuned = `"" [] map[arp_notify:1] map[hop_limit:9]`
	for name, tt := range map[string]struct {
		claims []*resourceapi.ResourceClaim
		want   []string
	}{
		"two claims": {[]*resourceapi.ResourceClaim{
			newClaim("one", forPod("p"), with("net", "a"), fromClaim(left, "net")),
			newClaim("two", forPod("p"), with("net", "b"), fromClaim(right, "net")),
		}, []string{"one a " + wantLeft, "two b " + wantRight}},
		"two requests": {[]*resourceapi.ResourceClaim{
			newClaim("one", with("x", "a"), with("y", "b"), fromClaim(right, "y"), fromClaim(left, "x")),
		}, []string{"one a " + wantLeft, "one b " + wantRight}},
		"a count of two": {[]*resourceapi.ResourceClaim{
			newClaim("one", with("net", "a"), with("net", "b"), fromClaim(tuned, "net")),
		}, []string{"one a " + wantTuned, "one b " + wantTuned}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWriterFixture(t, claimtest.NewAPI(tt.claims...), "a", "b")
			for _, claim := range tt.claims {
				_, err := f.Prepare(t.Context(), claim)
				require.NoError(t, err)
			}
			var got []string
			for _, claim := range tt.claims {
				for _, status := range f.api.Devices(claim.Name) {
					c := f.Row(status.Device).Config
					got = append(got, fmt.Sprintf("%s %s %q %v %v %v",
						claim.Name, status.Device, c.PodIfName, c.Addresses, c.InterfaceSysctlIPv4, c.InterfaceSysctlIPv6))
				}
			}
			require.ElementsMatch(t, tt.want, got)
		})
	}
}
