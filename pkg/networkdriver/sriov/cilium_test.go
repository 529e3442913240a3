// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func (k *fakeKernel) CiliumProgram(int) (string, error) { return "", nil }

// ciliumKernel has Cilium's program on every interface.
type ciliumKernel struct{ kernel }

func (ciliumKernel) CiliumProgram(int) (string, error) { return "cil_from_netdev", nil }

func TestVFWithCiliumsProgram(t *testing.T) {
	const reason = "its interface ens1f0v0 has Cilium's program cil_from_netdev; to fix it: set Cilium's Helm value devices"
	node := newNode(t)
	m, d, _ := discovered(t, node, Params{})
	m.kernel = ciliumKernel{m.kernel}

	_, err := d.Setup(t.Context(), types.DeviceConfig{})
	require.ErrorContains(t, err, reason)
	require.Empty(t, node.kernel.changes)

	found, err := m.scan()
	require.NoError(t, err)
	require.Empty(t, found.Devices)
	require.Contains(t, found.Skipped[0].Reason, reason)
}
