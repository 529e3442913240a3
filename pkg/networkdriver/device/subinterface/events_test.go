// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestRepeatedStateOfAParentIsNoChange(t *testing.T) {
	event := func(kind uint16, flags, mtu, promiscuity uint32) syscall.NetlinkMessage {
		info := nl.NewIfInfomsg(unix.AF_UNSPEC)
		info.Index = 2
		info.Flags = flags
		return syscall.NetlinkMessage{Header: syscall.NlMsghdr{Type: kind}, Data: slices.Concat(info.Serialize(),
			nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(mtu)).Serialize(),
			nl.NewRtAttr(unix.IFLA_PROMISCUITY, nl.Uint32Attr(promiscuity)).Serialize())}
	}
	parents := parentStates{}
	require.True(t, parents.update(event(unix.RTM_NEWLINK, unix.IFF_UP, 1500, 0)))
	require.False(t, parents.update(event(unix.RTM_NEWLINK, unix.IFF_UP, 1500, 1)), "a pod's link has come up")
	require.True(t, parents.update(event(unix.RTM_NEWLINK, unix.IFF_UP, 9000, 1)))
	require.True(t, parents.update(event(unix.RTM_NEWLINK, 0, 9000, 1)))
	require.True(t, parents.update(event(unix.RTM_DELLINK, 0, 9000, 1)))
}
