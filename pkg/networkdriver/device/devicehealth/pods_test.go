// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The host detects a missing carrier in a pod, here because the peer is down. An interface that the pod set down does
// not count.
func TestKernel(t *testing.T) {
	testenv.Privileged(t)
	log := slog.New(slog.DiscardHandler)
	host, pod := testenv.NetNS(t), testenv.NetNS(t)
	there, err := rtlink.DialPath(log, pod)
	require.NoError(t, err)
	defer there.Close()
	require.NoError(t, there.Add("veth", "net1", 0))
	link, err := there.ByName("net1")
	require.NoError(t, err)
	set := func(index int, flags uint32) {
		t.Helper()
		require.NoError(t, there.Change(index, rtlink.Change{Flags: flags, Mask: unix.IFF_UP}))
	}
	row := func(name, netns string, index int) *tables.DRAAllocation {
		return &tables.DRAAllocation{
			DeviceName: name, PreparedDevice: &discoverytest.FakeDevice{Name: name},
			Attachment: &types.Attachment{NetNS: netns, IfIndex: index},
		}
	}
	index := link.Attrs().Index
	rows := []*tables.DRAAllocation{row("a", pod, index), row("gone", pod, 4711), row("ended", pod+"-gone", index)}
	without := func() (names []string) {
		t.Helper()
		found, err := Kernel{log}.examine(host, rows)
		require.NoError(t, err)
		for _, r := range found {
			require.ErrorIs(t, r.problem, errNoCarrier)
			names = append(names, r.row.DeviceName)
		}
		return names
	}
	require.Empty(t, without(), "it is down")
	set(index, unix.IFF_UP)
	require.Equal(t, []string{"a"}, without())
	set(link.Attrs().ParentIndex, unix.IFF_UP)
	require.Empty(t, without())
	set(link.Attrs().ParentIndex, 0)
	require.Equal(t, []string{"a"}, without())
	set(index, 0)
	require.Empty(t, without())
}
