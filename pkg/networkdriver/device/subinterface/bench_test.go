// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkLabAttach measures moving a macvlan link into a pod. It compares that with the single netlink request, and
// with the sequence that also opens sockets, finds the link and reads it in the pod.
func BenchmarkLabAttach(b *testing.B) {
	h := newHost(b, types.DeviceManagerTypeMacvlan)
	ctx := b.Context()
	h.needs("macvlan")
	cfg := types.DeviceConfig{PodIfName: "net1"}
	dev, err := devicetest.From(h.share("bridge", "a", "claim").Setup(ctx, cfg))
	require.NoError(b, err)
	conn, err := h.k.open()
	require.NoError(b, err)
	defer conn.Close()
	pod, err := netnamespace.Open(testenv.NetNS(b))
	require.NoError(b, err)
	defer pod.Close()
	mover := links.New(h.k.log, links.Config{HostNetNS: h.k.netns})
	home := func() { require.NoError(b, mover.Detach(ctx, pod.Path, dev)) }

	attach := func() func() {
		_, err := mover.Attach(ctx, pod.Path, dev, 0, cfg, nil)
		require.NoError(b, err)
		return home
	}
	move := rtlink.Change{To: pod, Name: "net1", Flags: unix.IFF_UP, Mask: unix.IFF_UP}
	b.Run("request", func(b *testing.B) {
		testenv.Ratio(b, attach, func() func() {
			require.NoError(b, conn.Change(dev.Link().Index, move))
			return home
		})
	})
	b.Run("sequence", func(b *testing.B) {
		testenv.Ratio(b, attach, func() func() {
			host, err := h.k.open()
			require.NoError(b, err)
			defer host.Close()
			link, err := host.ByIndex(dev.Link().Index)
			require.NoError(b, err)
			require.NoError(b, host.Change(link.Attrs().Index, move))
			there, err := rtlink.DialPath(h.k.log, pod.Path)
			require.NoError(b, err)
			defer there.Close()
			_, err = there.ByName(move.Name)
			require.NoError(b, err)
			return home
		})
	})
}
