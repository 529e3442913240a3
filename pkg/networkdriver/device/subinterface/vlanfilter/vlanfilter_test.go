// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vlanfilter

import (
	"fmt"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/forge/forgetest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const parentIndex = 77

// node has the parent nic0, with a macvlan in each of two pods.
type node struct {
	Filter
	host, pod, otherPod string
}

func newNode(t *testing.T) node {
	n := node{host: testenv.NetNS(t), pod: testenv.NetNS(t), otherPod: testenv.NetNS(t)}
	testenv.IP(t, n.host, fmt.Sprint("link add nic0 index ", parentIndex, " up type veth peer name switch"),
		"link set switch up")
	for _, pod := range []string{n.pod, n.otherPod} {
		testenv.IP(t, n.host, "link add net1 link nic0 netns "+pod+" type macvlan mode bridge")
		testenv.IP(t, pod, "link set net1 up")
	}
	ns, err := netnamespace.Open(n.host)
	require.NoError(t, err)
	t.Cleanup(ns.Close)
	n.Filter = Filter{Kernel: &Kernel{}, Name: "test", NS: ns, Index: parentIndex}
	return n
}

func (n node) hears(t *testing.T, protocol, vlan int) bool {
	t.Helper()
	from := forgetest.Port{NetNS: n.host, Link: "switch"}
	to := forgetest.Port{NetNS: n.pod, Link: "net1"}
	return len(forgetest.Heard(t, from, to, map[string]forge.Frame{"tagged": forge.Plain().Tagged(protocol, vlan)})) > 0
}

// The kernel may have no VLAN interfaces, so this test lets the program follow other pointers of the same shape: from
// an interface to its in_device, back to the interface, and to its alias. An alias then stands for a VLAN interface.
func TestSearchFindsInterface(t *testing.T) {
	testenv.Privileged(t)
	spec, err := btf.LoadKernelSpec()
	require.NoError(t, err)
	r := reader{spec: spec}
	inDevice, back := r.offset("net_device.ip_ptr", pointerSize), r.offset("in_device.dev", pointerSize)
	entry := int(r.offset("net_device.ifalias", pointerSize)) / pointerSize
	require.NoError(t, r.err)
	for _, c := range []struct{ protocol, part, row int }{
		{unix.ETH_P_8021Q, 0, 0}, {unix.ETH_P_8021Q, 7, 0}, {unix.ETH_P_8021AD, 3, 1},
	} {
		n := newNode(t)
		vlan := c.part*partLen + entry
		_, err = n.Kernel.readLayout()
		require.NoError(t, err)
		l := &n.Kernel.layout
		l.hasVLANs = true
		l.vlanInfo = inDevice
		l.table = back - int32(c.row*8+c.part)*8
		require.NoError(t, n.Join(UserOf("pod")))
		for netns, name := range map[string]string{n.host: "nic0", n.pod: "net1", n.otherPod: "net1"} {
			require.False(t, n.hears(t, c.protocol, vlan))
			testenv.IP(t, netns, "link set "+name+" alias vlan")
			require.True(t, n.hears(t, c.protocol, vlan|5<<13), "with a priority")
			testenv.IP(t, netns, "link set "+name+` alias ""`)
		}
		require.True(t, n.hears(t, c.protocol, 5<<13), "VLAN 0")
	}
}

func TestFailedReadOfBTFIsRepeated(t *testing.T) {
	n := newNode(t)
	reads := 0
	n.Kernel.readBTF = func() (*btf.Spec, error) {
		reads++
		if reads == 1 {
			return nil, unix.ENOMEM
		}
		return btf.LoadKernelSpec()
	}
	require.ErrorIs(t, n.Join(UserOf("first")), unix.ENOMEM)
	require.True(t, n.hears(t, unix.ETH_P_8021Q, 30))
	for _, user := range []User{UserOf("second"), UserOf("third")} {
		require.NoError(t, n.Join(user))
		require.False(t, n.hears(t, unix.ETH_P_8021Q, 30))
		require.NoError(t, n.Leave(user))
	}
	require.Equal(t, 2, reads)
}

func TestVirtualMachineOfTheNodeKeepsItsVLANs(t *testing.T) {
	n := newNode(t)
	require.NoError(t, n.Join(UserOf("pod")))
	testenv.IP(t, n.otherPod, "link add name br0 up type bridge", "link set net1 master br0")
	require.False(t, n.hears(t, unix.ETH_P_8021Q, 30), "a tenant's virtual machine opens nothing")
	testenv.IP(t, n.host, "link add link nic0 name guest up type macvtap mode bridge")
	require.True(t, n.hears(t, unix.ETH_P_8021Q, 30))
}

// Like Cilium's, the other program ends the list.
func TestOtherProgramStays(t *testing.T) {
	n := newNode(t)
	other, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "other", Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	require.NoError(t, err)
	defer other.Close()
	attachment, err := testenv.InNetNS(n.host, func() (link.Link, error) {
		return link.AttachTCX(link.TCXOptions{Interface: parentIndex, Program: other, Attach: ebpf.AttachTCXIngress})
	})
	require.NoError(t, err)
	defer attachment.Close()

	require.NoError(t, n.Join(UserOf("pod")))
	require.False(t, n.hears(t, unix.ETH_P_8021Q, 30))
	require.NoError(t, n.Leave(UserOf("pod")))
	require.True(t, n.hears(t, unix.ETH_P_8021Q, 30))
	left, err := testenv.InNetNS(n.host, func() (*link.QueryResult, error) {
		return link.QueryPrograms(link.QueryOptions{Target: parentIndex, Attach: ebpf.AttachTCXIngress})
	})
	require.NoError(t, err)
	require.Len(t, left.Programs, 1)
}

func TestProgramIsLoadedOnceAndReturnsEmpty(t *testing.T) {
	n := newNode(t)
	first, second := UserOf("first"), UserOf("second")
	require.NoError(t, n.Join(first))
	loaded := n.Kernel.loaded
	require.False(t, n.hears(t, unix.ETH_P_8021Q, 7))
	require.NoError(t, n.with(func(*attached) error { // Someone else detaches it.
		return link.RawDetachProgram(link.RawDetachProgramOptions{
			Target: parentIndex, Program: loaded.program, Attach: ebpf.AttachTCXIngress,
		})
	}))
	require.True(t, n.hears(t, unix.ETH_P_8021Q, 7))

	require.NoError(t, n.Join(second))
	require.Same(t, loaded, n.Kernel.loaded)
	users, err := n.Users()
	require.NoError(t, err)
	require.Equal(t, []User{second}, users.UnsortedList())
	drops, err := n.Drops()
	require.NoError(t, err)
	require.Zero(t, drops)
	require.False(t, n.hears(t, unix.ETH_P_8021Q, 7))
}
