// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func onCardsThatPin(t *testing.T, test func(*testing.T, *model)) {
	for _, card := range cardmodel.All() {
		if card.PinRefusesFilters {
			onCard(t, card, test)
		}
	}
}

func overhears(d device.Extended, cfg types.DeviceConfig) string { return d.(*VFDevice).Overhears(cfg) }

func TestPinRefusesMACFilters(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		m.showOwnMAC(t, true)
		before := m.Node.State(0)
		index := m.LinkOf(0).Index
		var took [2]time.Duration
		for i, cfg := range []types.DeviceConfig{{}, {KeepsMAC: true}} {
			start := time.Now()
			d := m.claim(t, 0, cfg)
			took[i] = time.Since(start)
			d = m.restart(t, d, device.Journal)
			stored := types.DeviceConfig{}
			require.Equal(t, !cfg.KeepsMAC, m.AcceptsMACFilter(0))
			require.Equal(t, !cfg.KeepsMAC, overhears(d, stored) != "")
			require.NoError(t, m.drift(t, d, stored))
			require.NoError(t, m.release(t.Context(), d, stored))
			require.Equal(t, before, m.Node.State(0))
		}
		require.Equal(t, index, m.LinkOf(0).Index, "the driver was not rebound")
		t.Logf("the pin adds %s to a start", took[1]-took[0])
	})
}

// Release 0.11.0 does not know the PF's driver in a device, and runs the same code otherwise.
func TestEarlierReleaseRemovesPin(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		before := m.Node.State(0)
		d := m.restart(t, m.claim(t, 0, types.DeviceConfig{KeepsMAC: true}), device.Journal)
		d.(*VFDevice).pfDriver = ""
		require.NoError(t, m.release(t.Context(), d, types.DeviceConfig{}))
		require.Equal(t, before, m.Node.State(0))
	})
}

func TestNoPinUnderRunningPod(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		cfg := types.DeviceConfig{KeepsMAC: true}
		older, pinned := m.claim(t, 0, types.DeviceConfig{}), m.claim(t, 1, cfg)
		require.NoError(t, m.SetMAC(1, ""))
		for id, d := range []device.Extended{older, pinned} {
			_, err := m.restart(t, d, device.Journal).Setup(t.Context(), cfg)
			require.NoError(t, err)
			require.False(t, m.Entry(id).Pinned)
		}
	})
}

func TestPinOfDerivedMAC(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		before := m.Node.State(0)
		d := m.claim(t, 0, types.DeviceConfig{KeepsMAC: true, MAC: adminsMAC, MACIsDerived: true})
		require.Equal(t, adminsMAC, m.LinkOf(0).MAC)
		require.False(t, m.AcceptsMACFilter(0))
		require.NoError(t, m.release(t.Context(), d, types.DeviceConfig{}))
		require.Equal(t, before, m.Node.State(0))
	})
}

func TestNoPinWhereNetworkAllowsMore(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		for id, network := range []types.Network{{AllowSpoofing: true}, {VF: types.VFRights{Trust: new(true)}}} {
			cfg := inNetwork(network)
			cfg.KeepsMAC = true
			require.Empty(t, overhears(m.claim(t, id, cfg), cfg))
			require.False(t, m.Entry(id).Pinned)
			require.NoError(t, m.ChooseMAC(id, randomMAC()))
		}
		require.NoError(t, m.SetTrust(2, true))
		cfg := types.DeviceConfig{KeepsMAC: true}
		require.Contains(t, overhears(m.claim(t, 2, cfg), cfg), "a VF that is not trusted")
	})
}

func TestClaimSaysWhereNoPinHelps(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		cfg := types.DeviceConfig{KeepsMAC: true}
		d := m.restart(t, m.claim(t, 0, cfg), device.ClaimStatus)
		require.True(t, m.AcceptsMACFilter(0))
		require.Contains(t, overhears(d, cfg), "the PF's driver mlx5_core")
	})
}

// pinRefusingKernel fails the given number of requests to set an address.
type pinRefusingKernel struct {
	modelKernel
	refusals *int
}

func (k pinRefusingKernel) SetVFMAC(pf, vf int, mac string) error {
	if mac != "" && *k.refusals > 0 {
		*k.refusals--
		return unix.EIO
	}
	return k.modelKernel.SetVFMAC(pf, vf, mac)
}

func TestFailedPinIsUndone(t *testing.T) {
	onCard(t, cardmodel.IGB(), func(t *testing.T, m *model) {
		require.NoError(t, m.ChooseMAC(0, m.LinkOf(0).MAC))
		before := m.Node.State(0)
		m.manager.kernel = pinRefusingKernel{m.kernel, new(2)}
		_, err := devicetest.From(m.vf(t, 0).Setup(t.Context(), types.DeviceConfig{KeepsMAC: true, Vlan: new(5)}))
		require.ErrorIs(t, err, unix.EIO)
		require.Equal(t, before, m.Node.State(0))
	})
}

func TestConformanceFindsAcceptedMACFilter(t *testing.T) {
	card := cardmodel.IGB()
	card.PinRefusesFilters = false
	results := conformanceOf(t, card)
	r := results[slices.IndexFunc(results, func(r checkreport.Result) bool { return r.Feature == "macFilter" })]
	require.Equal(t, checkreport.Failed, r.Outcome)
	require.Contains(t, r.Reason, "another MAC address")
}
