// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A NIC with an outbound connection of the node counts as the node's own. An inbound connection does not count.
func TestConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.78:0")
	require.NoError(t, err)
	defer l.Close()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 77)}}).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	accepted, err := l.Accept()
	require.NoError(t, err)
	defer accepted.Close()

	h := newHost(t)
	h.addrs = []hostnet.Address{{Index: 2, Addr: netip.MustParseAddr("127.0.0.77")}, {Index: 3, Addr: netip.MustParseAddr("127.0.0.78")}}
	view, err := hostnet.Scan(h, nil)
	require.NoError(t, err)
	require.NoError(t, view.AddConnections(h, "/proc/thread-self"))
	require.Equal(t, "carries a connection of the node to "+l.Addr().String(), view.Need(2))
	require.Empty(t, view.Need(3))
	require.Error(t, view.AddConnections(h, t.TempDir()+"/none"), "nobody knows what the node needs")
}

// Cilium's devices are recognized by its BPF programs, however those are attached.
func TestCiliumDevices(t *testing.T) {
	testenv.Privileged(t)
	runtime.LockOSThread() // the thread ends with the test, and its namespace with it
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET))
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "cil_from_netdev", Type: ebpf.SchedCLS, License: "GPL", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	if err != nil {
		t.Skipf("the kernel does not load a program: %v", err)
	}
	defer program.Close()
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	require.NoError(t, err)
	defer conn.Close()

	const lo = 1
	nics := []netlink.Link{&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "rail0", Index: lo, ParentDev: "0000:03:00.0"}}}
	need := func() string {
		view, err := hostnet.Scan(newHost(t), nil)
		require.NoError(t, err)
		require.NoError(t, addCilium(view, conn, nics))
		return view.Need(lo)
	}
	require.Empty(t, need())

	attached, err := link.AttachTCX(link.TCXOptions{Interface: lo, Program: program, Attach: ebpf.AttachTCXIngress})
	if err == nil { // a kernel with tcx
		require.Equal(t, "is one of Cilium's devices, with its program cil_from_netdev"+
			" (exclude it in Cilium's Helm value devices, "+
			"and then run: kubectl -n kube-system rollout restart daemonset/cilium)", need())
		require.NoError(t, attached.Close())
		require.Empty(t, need())
	}
	qdisc := &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: lo, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0)}}
	require.NoError(t, netlink.QdiscAdd(qdisc))
	require.NoError(t, netlink.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: lo, Parent: netlink.HANDLE_MIN_INGRESS, Priority: 1, Protocol: unix.ETH_P_ALL},
		Fd:          program.FD(), Name: "cil_from_netdev-rail0", DirectAction: true,
	}))
	require.Contains(t, need(), "with its program cil_from_netdev-rail0 ")
}
