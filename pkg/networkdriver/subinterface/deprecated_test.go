// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file tests the deprecated interfaces of package types.

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestReleasedNames stores and restores a subinterface as a program does that uses package types.
func TestReleasedNames(t *testing.T) {
	m := newManager(types.DeviceManagerTypeMacvlan)
	share := device.Row(macvlanParent()).(types.Shared).Share("macvlan-bond0-v7-0", "uid/net/0")
	require.Equal(t, "macvlan-bond0-v7", share.(types.Share).SharedName())
	_, err := share.Setup(t.Context(), types.DeviceConfig{RDMA: true})
	require.ErrorContains(t, err, "rdma")

	note, err := share.(types.Noted).MarshalNote()
	require.NoError(t, err)
	_, err = m.RestoreDevice(note)
	require.Error(t, err, "the interface was never created")
	restored, err := m.RestoreUnfinished(note)
	require.NoError(t, err)
	restored, err = restored.(types.Noted).RestoreNote(note)
	require.NoError(t, err)
	require.Equal(t, share, restored)
}
