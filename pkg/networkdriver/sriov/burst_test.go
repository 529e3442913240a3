// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
)

func TestEventsOfAStartingPodCauseNoScan(t *testing.T) {
	const used, free = "0000:03:10.0", "0000:03:10.2"
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		k := node.kernel
		k.events = make(chan error)
		var hasPod atomic.Bool
		m := node.manager(Params{inUse: func(name string) bool { return hasPod.Load() && name == device.PCIName(used) }})
		run(t, m)
		after(rescan.QuietPeriod)
		send := func(pciAddrs ...string) {
			for _, pciAddr := range pciAddrs {
				k.with(func() { k.eventAddr = pciAddr })
				k.events <- nil
				synctest.Wait()
			}
		}
		scansDuring := func(happen func()) (scans int) {
			k.with(func() { k.scans = 0 })
			happen()
			after(rescan.QuietPeriod)
			k.with(func() { scans = k.scans })
			return scans
		}

		_, isKnown := m.stackedLinks.unsharedIn(3)
		require.True(t, isKnown)
		require.Zero(t, scansDuring(func() {
			send(used, used)
			hasPod.Store(true)
		}), "the row comes after the first events")
		_, isKnown = m.stackedLinks.unsharedIn(3)
		require.False(t, isKnown, "the pod may stack a link on its VF")
		require.Equal(t, 1, scansDuring(func() { send(free, used) }))
		require.Equal(t, 1, scansDuring(func() { send("", used) }))
		require.Zero(t, scansDuring(func() { send(used) }))

		require.Equal(t, 1, scansDuring(func() {
			for range rescan.PollInterval / (rescan.QuietPeriod / 2) {
				send(used)
				after(rescan.QuietPeriod / 2)
			}
		}), "a poll during a burst is not lost")

		hasPod.Store(false)
		require.Equal(t, 1, scansDuring(func() { send(used) }), "the VF has left its pod")
	})
}

func TestPreparedVFIsHiddenWithoutAScan(t *testing.T) {
	for unmanaged, hidden := range map[*bool][]string{nil: {firstVF}, new(false): nil} {
		n := newManagedNode(t)
		n.pool.Unmanaged = unmanaged
		n.m.burst.inUse = n.m.prepared
		n.addVFs()
		n.round()
		require.Empty(t, n.managers.VFs())
		n.held = true
		n.m.burst.add(firstVF)
		require.False(t, n.m.endBurst(), "a scan is needed")
		require.Equal(t, hidden, n.managers.VFs())
	}
}
