// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// igbVF takes a receive delay of 0, and reports 1.
type igbVF struct {
	types.Device
	writes int
}

func (*igbVF) IfName() string                                   { return "vf" }
func (*igbVF) RestoreSettings(netlink.Link, nic.Settings) error { return nil }

func (v *igbVF) Ethtool(_ string, data []byte) error {
	if binary.NativeEndian.Uint32(data) == unix.ETHTOOL_SCOALESCE {
		v.writes++
	}
	binary.NativeEndian.PutUint32(data[4:], 1)
	return nil
}

func TestRoundedValueIsNotWrittenAgain(t *testing.T) {
	m := New(slog.New(slog.DiscardHandler), Config{})
	vf := &igbVF{}
	config := types.DeviceConfig{Joined: &types.Network{Link: &types.LinkSettings{}}}
	config.Joined.Link.Tuning.Coalescing.RxUsecs = new(int32(0))
	for range 3 {
		deviations, err := m.tune(vf, &netlink.Device{}, vf, config)
		require.NoError(t, err)
		require.Len(t, deviations, 1)
		require.Equal(t, 2, vf.writes)
	}
}
