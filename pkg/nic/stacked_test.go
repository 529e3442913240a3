// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Links that a pod stacked on its NIC are deleted when the NIC leaves. The kernel would otherwise keep them running for
// as long as the pod's namespace exists.
func TestStackedLinksAreDeletedOnReturn(t *testing.T) {
	host, pod := open(t, testenv.NetNS(t)), open(t, testenv.NetNS(t))
	id, want := makeNIC(t, host, "d0")
	send(t, host, pod, id, "net1")
	ns, err := netns.GetFromPath(pod.NS.Path)
	require.NoError(t, err)
	defer ns.Close()
	handle, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	defer handle.Close()
	nic, err := pod.Find(id, nil)
	require.NoError(t, err)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "stacked"
	attrs.ParentIndex = nic.Attrs().Index
	require.NoError(t, handle.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}))
	beside := netlink.NewLinkAttrs()
	beside.Name = "beside"
	require.NoError(t, handle.LinkAdd(&netlink.Bridge{LinkAttrs: beside}))

	link, err := host.Fetch(t.Context(), Search{ID: id, Want: want, Named: []string{pod.NS.Path}})
	require.NoError(t, err)
	require.True(t, id.Matches(link))
	stacked, err := pod.ByName("stacked")
	require.NoError(t, err)
	require.Nil(t, stacked)
	other, err := pod.ByName("beside")
	require.NoError(t, err)
	require.NotNil(t, other, "a link that is not stacked on the NIC stays")
}

func TestCheckUnsharedFailsOnIncompleteSearch(t *testing.T) {
	host := open(t, testenv.NetNS(t))
	id, _ := makeNIC(t, host, "rail0")
	link, err := host.Find(id, nil)
	require.NoError(t, err)
	for name, result := range map[string]struct {
		ns  *netnamespace.Namespace
		err error
	}{
		"not opened":  {err: unix.EMFILE},
		"not entered": {ns: &netnamespace.Namespace{FD: -1}},
	} {
		search := func(context.Context, netnamespace.ID) iter.Seq2[*netnamespace.Namespace, error] {
			return func(yield func(*netnamespace.Namespace, error) bool) { yield(result.ns, result.err) }
		}
		require.ErrorContains(t, host.CheckUnshared(t.Context(), link, search),
			"cannot tell whether pods have links on its interface rail0", name)
	}
}
