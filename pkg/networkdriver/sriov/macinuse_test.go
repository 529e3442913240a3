// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func TestRequestedMAC(t *testing.T) {
	for _, card := range []cardmodel.Card{cardmodel.ICE(), cardmodel.MLX5()} {
		onCard(t, card, func(t *testing.T, m *model) {
			require.NoError(t, m.SetMAC(1, adminsMAC))
			before := m.Node.State(0)
			_, err := m.vf(t, 0).Setup(t.Context(), types.DeviceConfig{MAC: adminsMAC})
			require.ErrorContains(t, err, "is in use on PF")
			require.Equal(t, before, m.Node.State(0))

			cfg := types.DeviceConfig{MAC: "02:00:5e:10:00:07"}
			d := m.claim(t, 0, cfg)
			require.Equal(t, cfg.MAC, d.HostState().MAC)
			require.NoError(t, m.release(t.Context(), d, cfg))
			require.Equal(t, before, m.Node.State(0))
		})
	}
}

// Release 0.2.0 restores the interface's MAC address, but knows nothing of an address that the PF assigned.
func TestDerivedMACSurvivesRollback(t *testing.T) {
	for _, card := range cardmodel.All() {
		onCard(t, card, func(t *testing.T, m *model) {
			cfg := types.DeviceConfig{MAC: "02:00:5e:10:00:07", MACIsDerived: true}
			if m.vf(t, 0).Validate(cfg) != nil { // InfiniBand
				return
			}
			before := m.Node.State(0)
			ownMAC := m.LinkOf(0).MAC
			d := m.claim(t, 0, cfg)
			require.Equal(t, cfg.MAC, m.LinkOf(0).MAC)
			require.NoError(t, m.Send(t.Context(), d, cfg, m.claim(t, 1, types.DeviceConfig{})))

			link := m.LinkOf(0)
			link.MAC = ownMAC
			_ = m.SetLink(link) // iavf fails, and then takes the address.
			time.Sleep(settleTime)
			require.Equal(t, ownMAC, m.LinkOf(0).MAC)
			require.NoError(t, m.release(t.Context(), d, cfg))
			require.Equal(t, before, m.Node.State(0))
		})
	}
}
