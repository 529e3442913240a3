// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// simulateKernelReturn does what the kernel does to a hardware NIC whose namespace is destroyed: the NIC ends up on the
// host under the pod's name, down and without addresses.
func (b *testbed) simulateKernelReturn() {
	b.t.Helper()
	ns, err := netns.GetFromPath(b.host.path)
	require.NoError(b.t, err)
	defer ns.Close()
	require.NoError(b.t, b.pod.LinkSetNsFd(b.pod.mustLink(b.ifName), int(ns)))
}

// The runtime can no longer pass a valid namespace.
func TestDelWithoutNamespace(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "plain")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	for name, tt := range map[string]struct {
		netns func(b *testbed) string
		gone  bool // the namespace is destroyed, and the kernel has returned the NIC to the host
	}{
		"empty":                  {netns: func(*testbed) string { return "" }, gone: true},
		"missing":                {netns: func(*testbed) string { return "/run/netns/none" }, gone: true},
		"not a namespace":        {netns: func(*testbed) string { return file }, gone: true},
		"unmounted":              {netns: func(b *testbed) string { return b.pod.path }, gone: true},
		"the host's":             {netns: func(b *testbed) string { return b.host.path }, gone: true},
		"the host's, NIC in pod": {netns: func(b *testbed) string { return b.host.path }},
		"empty, NIC in pod":      {netns: func(*testbed) string { return "" }},
		"missing, NIC in pod":    {netns: func(*testbed) string { return "/run/netns/none" }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTestbed(t)
			b.host.address(nicName, "10.1.2.130/25", "2001:db8::5/64")
			before := b.host.snapshot()
			b.must("ADD", b.single())
			if tt.gone {
				b.simulateKernelReturn()
				b.pod.destroy()
				require.NotEqual(t, before, b.host.snapshot())
			}
			call := b.call("DEL", b.single())
			call.netns = tt.netns(b)
			for range 2 {
				_, stderr, failure := b.run(call)
				require.Nil(t, failure, "%v\n%s", failure, stderr)
				b.requireRestored(before)
			}
		})
	}
}

// A process still holds the pod's namespace, whose path is gone.
func TestDelFindsHeldNamespace(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	b.must("ADD", b.single())
	held, err := os.Open(b.pod.path)
	require.NoError(t, err)
	defer held.Close()
	require.NoError(t, unix.Unmount(b.pod.path, unix.MNT_DETACH))
	log := b.must("DEL", b.single())
	t.Log(log)
	b.requireRestored(before)
}

// The NIC is neither on the host nor in the pod. DEL fetches it if host-device moved it there as an intermediate step,
// and leaves it if somebody else did.
func TestDelOfNICElsewhere(t *testing.T) {
	t.Parallel()
	for _, marked := range []bool{true, false} {
		b := newTestbed(t)
		b.host.address(nicName, "10.1.2.130/25")
		before := b.host.snapshot()
		b.must("ADD", b.single())
		elsewhere := newTestNS(t)
		ns, err := netns.GetFromPath(elsewhere.path)
		require.NoError(t, err)
		defer ns.Close() // the search finds the unmounted namespace through this descriptor
		require.NoError(t, unix.Unmount(elsewhere.path, unix.MNT_DETACH))
		if !marked {
			require.NoError(t, b.pod.LinkSetAlias(b.pod.mustLink("net1"), ""))
		}
		require.NoError(t, b.pod.LinkSetNsFd(b.pod.mustLink("net1"), int(ns)))
		b.must("DEL", b.single())
		if marked {
			b.requireRestored(before)
		} else {
			require.NotNil(t, elsewhere.link("net1"))
		}
	}
}

// A virtual link is destroyed with its namespace, so DEL has nothing to restore.
func TestDelOfDestroyedVirtualLink(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	b.must("ADD", b.single())
	b.pod.destroy()
	require.Eventually(t, func() bool { return b.leaf.link(port) == nil }, waitTimeout, pollInterval)
	b.must("DEL", b.single())
	require.Empty(t, b.recorded())
}

// Somebody has moved the NIC out of the pod before the chain's DEL. sbr and this plugin must tolerate that in any
// order.
func TestDelAfterLinkWasTaken(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	list := b.list("1.0.0", b.plugin(routeFields(1, 19)), sbr)
	b.add(list)
	b.simulateKernelReturn()
	b.del(list)
	b.requireRestored(before)

	b.add(list)
	b.must("DEL", b.single()) // before sbr
	b.del(list)
	b.requireRestored(before)
}

// The path that the runtime passes now refers to another pod's namespace, which has an interface with the same name.
func TestDelWithAnotherPodsNamespace(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	b.must("ADD", b.single())
	other := newTestNS(t)
	other.veth("net1", b.leaf, "port2")
	// The interface even looks as if host-device had moved it.
	require.NoError(t, other.LinkSetAlias(other.mustLink("net1"), "eth7"))
	otherBefore := other.snapshot()

	call := b.call("DEL", b.single())
	call.netns = other.path
	for range 2 { // with the record, and without
		_, _, failure := b.run(call)
		require.Nil(t, failure)
		b.requireRestored(before)
		require.Equal(t, otherBefore, other.snapshot())
	}
}

// If the NIC no longer exists, a similar device of another pod is not mistaken for it.
func TestDelIgnoresSimilarLink(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	index := b.host.mustLink(nicName).Attrs().Index
	b.must("ADD", b.single())
	other := newTestNS(t)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "net1"
	attrs.Index = index
	leaf, err := netns.GetFromPath(b.leaf.path)
	require.NoError(t, err)
	defer leaf.Close()
	require.NoError(t,
		other.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "peer", PeerNamespace: netlink.NsFd(leaf)}))
	require.NoError(t, other.LinkSetAlias(other.mustLink("net1"), nicName))
	require.Equal(t, index, other.mustLink("net1").Attrs().Index)
	held, err := os.Open(other.path) // so that the search finds it
	require.NoError(t, err)
	defer held.Close()
	otherBefore := other.snapshot()
	b.pod.destroy()
	require.Eventually(t, func() bool { return b.leaf.link(port) == nil }, waitTimeout, pollInterval)
	log := b.must("DEL", b.single())
	require.Contains(t, log, "gone with the network namespace")
	require.Equal(t, otherBefore, other.snapshot())
}
