// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestInterfaceID(t *testing.T) {
	forged := &types.SLAAC{InterfaceID: netip.MustParseAddr("::1")}
	idOf := func(r *v2alpha1.AddressReservation, change func(*DRAAllocation)) netip.Addr {
		row := &DRAAllocation{ClaimNamespace: "home", PodName: "db-0", PodUID: "first", DeviceName: "vf1",
			Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{SLAAC: forged, Reservation: r}}}
		return row.With(change).ConfigWithInterfaceID().SLAAC().InterfaceID
	}
	same := func(*DRAAllocation) {}
	reused := &v2alpha1.AddressReservation{Claim: "lan"}
	nextPod := func(a *DRAAllocation) {
		a.PodUID = "second"
		a.DeviceName = "vf2"
	}
	require.NotEqual(t, forged.InterfaceID, idOf(nil, same))
	require.NotEqual(t, idOf(nil, same), idOf(nil, nextPod))
	require.NotEqual(t, idOf(nil, same), idOf(nil, func(a *DRAAllocation) { a.DeviceName = "vf2" }))
	require.Equal(t, idOf(reused, same), idOf(reused, nextPod))
	require.NotEqual(t, idOf(reused, same), idOf(reused, func(a *DRAAllocation) { a.ClaimNamespace = "guests" }))
	// Reserved addresses must survive an upgrade.
	require.Equal(t, "::8004:1b24:1328:6316", idOf(reused, same).String())
}
