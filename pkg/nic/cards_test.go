// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

func ipoibLink(t *testing.T, parent, address string) netlink.Link {
	mac, err := net.ParseMAC(address)
	require.NoError(t, err)
	return &netlink.IPoIB{LinkAttrs: netlink.LinkAttrs{
		Name: "ib0", ParentDevBus: "pci", ParentDev: parent, HardwareAddr: mac, PermHWAddr: mac,
	}}
}

func TestIPoIBPortIsHardware(t *testing.T) {
	const addr, subnet = "0000:03:00.0", ":fe:80:00:00:00:00:00:00:"
	port := ipoibLink(t, addr, "00:00:01:07"+subnet+"02:00:00:00:00:00:00:01")
	recreated := ipoibLink(t, addr, "00:00:02:99"+subnet+"02:00:00:00:00:00:00:01")
	stored := Identity{Bus: "pci", Device: addr, Kind: "ipoib"}
	for _, id := range []Identity{PCI(addr), identify(port), stored} {
		require.True(t, id.Physical(), id)
		require.True(t, id.Matches(recreated), id)
	}
	require.False(t, identify(ipoibLink(t, "", port.Attrs().HardwareAddr.String())).Physical(), "a partition is virtual")

	require.Nil(t, Difference(recreated, Read(port)).MAC, "the queue pair number cannot be set")
	changed := ipoibLink(t, addr, "00:00:02:99"+subnet+"02:00:00:00:00:00:00:77")
	require.Equal(t, recreated.Attrs().HardwareAddr, Difference(changed, Read(port)).MAC)
}

func TestChangeWaitsForReset(t *testing.T) {
	for _, errno := range []unix.Errno{unix.EBUSY, unix.EAGAIN} {
		synctest.Test(t, func(t *testing.T) {
			var ready time.Time
			apply := func(ch rtlink.Change) error {
				if ch.Flags != 0 && time.Now().Before(ready) {
					return errno
				}
				return nil
			}
			up := rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}
			ready = time.Now().Add(12 * time.Second)
			require.NoError(t, changeInPlace(apply, nil, up))
			ready = time.Now().Add(20 * time.Second)
			require.ErrorIs(t, changeInPlace(apply, nil, up), errno)
		})
	}
}

// From Linux 6.15, iavf_set_mac holds the kernel's lock for 2.5 seconds and fails. The address changes afterwards.
func TestPendingMACIsRequestedOnce(t *testing.T) {
	for _, outcome := range []error{nil, ErrMACNotTaken} {
		synctest.Test(t, func(t *testing.T) {
			var stalls, mtu int
			apply := func(ch rtlink.Change) error {
				if ch.MAC != nil {
					stalls++
					time.Sleep(2500 * time.Millisecond)
					return unix.EAGAIN
				}
				mtu = ch.MTU
				return nil
			}
			change := rtlink.Change{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, MTU: 9000}
			require.Equal(t, outcome, changeInPlace(apply, func(net.HardwareAddr) error { return outcome }, change))
			require.Equal(t, 1, stalls)
			require.Equal(t, outcome == nil, mtu == 9000)
		})
	}
}

func TestDriverManagedRulesAreNotRestored(t *testing.T) {
	c := newCard()
	c.refuse[unix.ETHTOOL_SRXCLSRLDEL] = unix.EOPNOTSUPP
	before := c.read(t)
	clear(c.rules)
	require.Empty(t, c.restore(before))
}
