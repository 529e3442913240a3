// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"log/slog"
	"os/exec"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestBoundChainIsALoss(t *testing.T) {
	testenv.Privileged(t)
	runtime.LockOSThread() // the thread ends with the test, and its namespace and personality with it
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", `
		ip link add a0 type veth peer name a1
		ip link add b0 type veth peer name b1
		nft 'add table netdev t; add chain netdev t pair { type filter hook ingress devices = { a0, a1 } priority 0; }'
		nft 'add table inet t; add chain inet t single { type filter hook ingress device b0 priority 0; }'
		nft 'add chain inet t unbound { type filter hook input priority 0; }'`).CombinedOutput()
	require.NoError(t, err, "%s", out)
	const uname26 = 0x20000 // makes uname(2) report Linux 2.6
	_, _, errno := unix.Syscall(unix.SYS_PERSONALITY, uname26, 0, 0)
	require.Zero(t, errno)

	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	require.NoError(t, err)
	defer conn.Close()
	links, err := conn.List()
	require.NoError(t, err)
	found, err := Survey(conn, links, func(netlink.Link) bool { return true }, "/proc/sys/net")
	require.NoError(t, err)
	losses := map[string]string{}
	for _, link := range links {
		if loss := found.Losses[link.Attrs().Index]; loss != "" {
			losses[link.Attrs().Name] = loss
		}
	}
	require.Equal(t, map[string]string{
		"a0": "is a device of the nftables chain pair", "a1": "is a device of the nftables chain pair",
		"b0": "is a device of the nftables chain single",
	}, losses)
}

// The message is built here because not every kernel has flowtables.
func TestDecodeFlowtable(t *testing.T) {
	hook := nl.NewRtAttr(unix.NLA_F_NESTED|3, nil)
	hook.AddRtAttr(1, nl.Uint32Attr(0))
	hook.AddRtAttr(unix.NLA_F_NESTED|3, nil).AddRtAttr(1, nl.ZeroTerminated("eth1"))
	msg := make([]byte, nl.SizeofNfgenmsg)
	for _, attr := range []*nl.RtAttr{nl.NewRtAttr(1, nl.ZeroTerminated("table")), nl.NewRtAttr(2, nl.ZeroTerminated("fast")), hook} {
		msg = append(msg, attr.Serialize()...)
	}
	name, devices := nftKinds()[2].decode(msg)
	require.Equal(t, "fast", name)
	require.Equal(t, []string{"eth1"}, devices)
}
