// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file tests the deprecated interfaces of package types.

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestReleasedNames takes a VF through its life cycle as a program does that uses package types.
func TestReleasedNames(t *testing.T) {
	node := newVFIONode(t)
	m, d, pf := rebindable(t, node)
	vlan := func() int { return node.kernel.vfs[pf][0].VLAN }
	cfg, before := withVLAN(7), vlan()
	require.Equal(t, vf0, d.IfName())
	require.NoError(t, d.Validate(cfg))
	dev, err := d.Remember(t.Context(), cfg)
	require.NoError(t, err)
	dev, err = dev.Setup(t.Context(), cfg)
	require.NoError(t, err)
	require.Equal(t, 7, vlan())

	checkpoint, err := dev.(types.Renewable).Spend(t.Context())
	require.NoError(t, err)
	note, err := checkpoint.(types.Noted).MarshalNote()
	require.NoError(t, err)
	index := node.indexOf(vfAddr)
	require.NoError(t, checkpoint.Renew(t.Context(), false))
	require.NotEqual(t, index, node.indexOf(vfAddr), "the interface is recreated")

	dev, err = m.RestoreDevice(note)
	require.NoError(t, err)
	dev, err = dev.(types.Noted).RestoreNote(note)
	require.NoError(t, err)
	dev, err = dev.(types.Rebindable).BindBack(t.Context())
	require.NoError(t, err)
	require.NoError(t, dev.Free(t.Context(), cfg))
	require.Equal(t, before, vlan())
}
