// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// The first RDMA claim of a ConnectX VF rebinds its driver, which recreates its RDMA device.
func TestRDMANamesStayUnique(t *testing.T) {
	cfg := types.DeviceConfig{RDMA: true}
	card := cardmodel.MLX5()
	onCard(t, card, func(t *testing.T, m *model) {
		m.claim(t, 0, cfg)
		require.Equal(t, "mlx5_2", m.claim(t, 1, cfg).Info().RDMAPort().Device, "an older kernel needs no rename")
	})

	card.RDMANamesPerNamespace = true
	onCard(t, card, func(t *testing.T, m *model) {
		first := m.claim(t, 0, cfg)
		second := m.claim(t, 1, cfg)
		require.Equal(t, "mlx5_1", first.Info().RDMAPort().Device)
		require.Equal(t, "mlx5_1_1", second.Info().RDMAPort().Device, "the traffic class is set by this name")
		require.NoError(t, m.CheckRDMACM(1, m.pod.Path))

		// The release of another claim rebinds its VF too.
		require.NoError(t, m.release(t.Context(), second, cfg))
		require.NoError(t, m.RenameRDMA(second.Info().RDMAPort().Device, "mlx5_1"))
		require.NoError(t, m.Detach(t.Context(), first))
		vf, onHost := m.FindRDMA("mlx5_1", "")
		require.True(t, onHost)
		require.Zero(t, vf, "a namesake on the host has passed for the pod's device")
	})
}
