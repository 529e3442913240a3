// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func TestHiddenVLANProtocol(t *testing.T) {
	card := cardmodel.BNXT()
	card.Refuses = nil
	card.HidesVLANProtocol = true
	cfg := inNetwork(types.Network{VLAN: 5, VLANProtocol: v2alpha1.VlanProtocol8021ad})
	for _, hostVLAN := range []int{0, 5} {
		onCard(t, card, func(t *testing.T, m *model) {
			require.NoError(t, m.SetVLAN(0, hostVLAN, 0, false))
			before := m.Node.State(0)
			claimed := m.claim(t, 0, cfg).(*VFDevice)
			require.True(t, claimed.HiddenVLANProtocol)
			claimed.HiddenVLANProtocol = false // Release 0.13.0 has not stored it.
			d := m.restart(t, claimed, device.Journal)
			require.True(t, m.Entry(0).QinQ)
			require.NoError(t, m.drift(t, d, cfg))

			requests := m.Requests()
			_, err := d.Setup(t.Context(), cfg)
			require.NoError(t, err)
			require.Equal(t, requests, m.Requests(), "the running pod never leaves its VLAN")

			require.NoError(t, LeaveVLAN(t.Context(), d, cfg, func() error { return nil }))
			require.False(t, m.Entry(0).QinQ, "the VF would return to the host in the claim's VLAN")
			require.NoError(t, m.release(t.Context(), d, cfg))
			require.Equal(t, before, m.Node.State(0))
		})
	}
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		d := m.claim(t, 0, cfg)
		time.Sleep(settleTime)
		require.NoError(t, m.SetVLAN(0, 5, 0, false))
		time.Sleep(settleTime)
		require.ErrorAs(t, m.drift(t, d, cfg), &types.WrongVLANError{}, "this PF reports the protocol")
	})
}
