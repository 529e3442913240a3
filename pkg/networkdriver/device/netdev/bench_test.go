// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkLabAttach measures moving a physical NIC into a pod, including the final check that the node does not use
// the NIC. It compares that with the single netlink request that moves the interface.
func BenchmarkLabAttach(b *testing.B) {
	name := testenv.LabPF(b)
	log := slog.New(slog.DiscardHandler)
	ctx := b.Context()
	m := newManager(types.Node{Logger: log, SysfsPath: "/sys", Addresses: func() ([]netip.Addr, <-chan struct{}) {
		return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
	}}, nil, &nic.Speeds{}, newDrivers(nil), ownership.NICs{Dir: nicowner.Dir(b.TempDir())})
	found, err := m.scan()
	require.NoError(b, err)
	i := slices.IndexFunc(found.Devices, func(d types.Device) bool { return device.InfoOf(d).KernelIfName == name })
	require.NotEqual(b, -1, i, "%+v", found.Skipped)
	cfg := types.DeviceConfig{PodIfName: "net1"}
	dev, err := devicetest.From(found.Devices[i].Setup(ctx, cfg))
	require.NoError(b, err)
	host, err := m.open()
	require.NoError(b, err)
	defer host.Close()
	pod, err := netnamespace.Open(testenv.NetNS(b))
	require.NoError(b, err)
	defer pod.Close()
	mover := links.New(log, links.Config{})
	home := func() { require.NoError(b, mover.Detach(ctx, pod.Path, dev)) }

	testenv.Ratio(b, func() func() {
		index, err := mover.HostIndex(ctx, dev)
		require.NoError(b, err)
		require.NoError(b, m.Check(ctx, []types.Prepared{{Device: dev, Config: cfg}})[0])
		_, err = mover.Attach(ctx, pod.Path, dev, index, cfg, nil)
		require.NoError(b, err)
		return home
	}, func() func() {
		link, err := host.ByName(name)
		require.NoError(b, err)
		require.NoError(b, host.Change(link.Attrs().Index, rtlink.Change{To: pod, Name: "net1", Flags: unix.IFF_UP, Mask: unix.IFF_UP}))
		return home
	})
}
