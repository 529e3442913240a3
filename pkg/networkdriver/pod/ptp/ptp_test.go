// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ptp

import (
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestWhoGetsAClock(t *testing.T) {
	const read, steer = v2alpha1.ClockRead, v2alpha1.ClockSteer
	const physical, vf = netdev.Type, types.DeviceManagerTypeSRIOV
	const first, second, single, none = "0000:03:00.0", "0000:03:00.1", "0000:04:00.0", "0000:05:00.0"
	const older, newer = "6.12.9+bpo-amd64", "6.15.0"
	c := Clocks{sysfs: t.TempDir(), ask: func(_ string, link nic.Identity) (unix.EthtoolTsInfo, error) {
		return unix.EthtoolTsInfo{Phc_index: map[string]int32{single: 1, none: -1}[link.Device]}, nil
	}}
	for address, clock := range map[string]string{first: "ptp0", second: "", single: "ptp1", none: ""} {
		require.NoError(t, os.MkdirAll(c.pciPath(address, "ptp/"+clock), 0o755))
		require.NoError(t, os.MkdirAll(c.sysfs+"/class/ptp/"+clock, 0o755))
		require.NoError(t, os.WriteFile(c.pciPath(address, "class"), []byte("0x020000\n"), 0o644))
	}
	for _, tt := range []struct {
		access                        v2alpha1.ClockAccess
		manager                       types.DeviceManagerType
		address, driver, kernel, want string
	}{
		{steer, physical, single, "ice", older, "/dev/ptp1"},
		{steer, physical, first, "igb", older, "/dev/ptp0"},
		{steer, physical, first, "ice", newer, "can share one"},
		{steer, physical, second, "igb", newer, "belongs to another device"},
		{steer, vf, single, "mlx5_core", newer, "Steer needs a physical NIC"},
		{read, physical, single, "ice", older, "/dev/ptp1"},
		{read, physical, second, "ice", older, "before Linux 6.15"},
		{read, physical, second, "ice", newer, "/dev/ptp0"},
		{read, vf, single, "mlx5_core", "unknown", "before Linux 6.15"},
		{read, vf, single, "mlx5_core", newer, "/dev/ptp1"},
		{read, physical, none, "virtio_net", newer, "has no PTP clock"},
	} {
		row := &tables.DRAAllocation{Config: types.DeviceConfig{Clock: tt.access}}
		row.PreparedDevice = devicetest.FakeDevice{Description: device.Info{
			Traits: device.Traits{Manager: tt.manager}, PCI: device.PCI{Address: tt.address, Driver: tt.driver},
		}, ID: nic.Identity{Bus: "pci", Device: tt.address}}
		c.kernel = tt.kernel
		c.hooked = false
		require.ErrorContains(t, c.Permit(row), "needs the gate hook")
		c.hooked = true
		c.rebinds = false
		require.True(t, c.Permit(row) != nil || tt.access == read && tt.kernel == newer, "nothing would reset it: %+v", tt)
		c.rebinds = true
		clock, err := c.Find(row)
		if err == nil {
			require.Equal(t, tt.want, clock.Path(), "%+v", tt)
		} else {
			require.ErrorContains(t, err, tt.want, "%+v", tt)
		}
		if tt.want != "belongs to another device" { // only the attach can tell
			require.Equal(t, err == nil, c.Permit(row) == nil, "%+v", tt)
		}
	}
}

func TestTimestampingOnKernel(t *testing.T) {
	netns := testenv.NetNS(t)
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "data"}, PeerName: "peer"}
	_, err := testenv.InNetNS(netns, func() (any, error) { return nil, netlink.LinkAdd(veth) })
	require.NoError(t, err)
	info, err := timestamping(slog.New(slog.DiscardHandler), netns, nic.Identity{Kind: "veth", Index: veth.Index})
	require.NoError(t, err)
	require.EqualValues(t, -1, info.Phc_index)
	require.NotZero(t, info.So_timestamping&unix.SOF_TIMESTAMPING_SOFTWARE)
}
