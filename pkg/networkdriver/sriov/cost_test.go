// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// watchOpens returns a function that counts the files and directories below root that were opened since its last call.
func watchOpens(t *testing.T, root string) (take func() int) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	require.NoError(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			// The kernel merges equal events that follow each other, which the closes prevent.
			_, err = unix.InotifyAddWatch(fd, path, unix.IN_OPEN|unix.IN_CLOSE)
		}
		return err
	}))
	take = func() (opens int) {
		buffer := make([]byte, 1<<20)
		n, _ := unix.Read(fd, buffer) // It fails if there is no event.
		for offset := 0; offset < n; {
			event := (*unix.InotifyEvent)(unsafe.Pointer(&buffer[offset]))
			require.Zero(t, event.Mask&unix.IN_Q_OVERFLOW)
			if event.Mask&unix.IN_OPEN != 0 && event.Len > 0 { // A directory's event comes again without a name.
				opens++
			}
			offset += unix.SizeofInotifyEvent + int(event.Len)
		}
		return opens
	}
	take()
	return take
}

// opened counts what a manager has opened in sysfs.
type opened struct{ start, end, poll int }

// openedForOnePod runs a manager through the calls and events of one pod's life, with the last VF of its PF.
func openedForOnePod(t *testing.T, vfs int) (o opened) {
	synctest.Test(t, func(t *testing.T) {
		node := newTree(t)
		node.pf(pfAddr, pfName, vfs)
		var addr, ifName string
		var index int
		for id := range vfs {
			addr = fmt.Sprintf("0000:04:%02x.%d", id/8, id%8)
			ifName = fmt.Sprintf("%sv%d", pfName, id)
			index = node.kernelVF(pfAddr, id, addr, ifName)
		}
		node.kernel.events = make(chan error)
		node.kernel.eventAddr = addr
		var isPrepared, isInPod atomic.Bool
		m := node.manager(Params{
			Prepared: func(name string) bool { return isPrepared.Load() && name == device.PCIName(addr) },
			inUse:    func(name string) bool { return isInPod.Load() && name == device.PCIName(addr) },
			pools:    func() []poolConfig { return nil },
		})
		r := run(t, m)
		after(rescan.QuietPeriod)
		var all []types.Prepared
		for _, d := range r.snapshots[0].Devices {
			all = append(all, types.Prepared{Device: d})
		}
		require.Len(t, all, vfs)
		linkEvent := func() {
			node.kernel.events <- nil
			after(rescan.QuietPeriod)
			m.Examine(t.Context(), all, false) // The health monitor does this after each event.
		}
		take := watchOpens(t, node.root)

		cfg := withVLAN(100)
		pod := prepared(t, all[vfs-1].Device.(*VFDevice), cfg)
		isPrepared.Store(true)
		isInPod.Store(true)
		require.Equal(t, []error{nil}, m.Check(t.Context(), []types.Prepared{pod}))
		linkEvent()
		o.start = take()

		node.rename(index, "returned")
		take()
		isInPod.Store(false)
		require.NoError(t, LeaveVLAN(t.Context(), pod.Device, cfg, func() error { return nil }))
		linkEvent()
		require.NoError(t, pod.Device.(*VFDevice).Free(t.Context(), cfg))
		isPrepared.Store(false)
		linkEvent()
		o.end = take()
		published := r.snapshots[len(r.snapshots)-1].Devices
		require.Len(t, published, vfs)
		require.Equal(t, "returned", published[vfs-1].KernelIfName(), "the VF is read again after its event")

		after(rescan.PollInterval)
		o.poll = take()
	})
	return o
}

func TestPodCostsTheSameWithManyVFs(t *testing.T) {
	few, many := openedForOnePod(t, 8), openedForOnePod(t, 128)
	t.Logf("files and directories opened with 8 VFs: %+v; with 128: %+v", few, many)
	require.Greater(t, many.poll, 10*few.poll, "the control: a complete scan reads every VF")
	require.LessOrEqual(t, many.start, few.start)
	require.LessOrEqual(t, many.end, few.end)
	require.LessOrEqual(t, many.start, 45)
	require.LessOrEqual(t, many.end, 70)
}
