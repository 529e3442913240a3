// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

// changeIdentity changes every property that distinguishes the NIC in the pod from other links of its kind, and adds a
// similar link under its former name.
func (b *testbed) changeIdentity() {
	b.t.Helper()
	link := b.pod.mustLink("net1")
	require.NoError(b.t, b.pod.LinkSetDown(link))
	require.NoError(b.t, b.pod.LinkSetHardwareAddr(link, net.HardwareAddr{2, 0, 0, 0, 0, 7}))
	require.NoError(b.t, b.pod.LinkSetAlias(link, "the pod's"))
	require.NoError(b.t, b.pod.LinkSetName(link, "lan"))
	b.pod.veth("net1", b.leaf, "port9")
}

// A virtual NIC returns to the host even if the pod has changed its MAC address, alias and name. Otherwise it would be
// destroyed with the namespace.
func TestVirtualNICWithChangedIdentity(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	before := b.host.snapshot()
	b.must("ADD", b.single())
	b.changeIdentity()
	b.must("DEL", b.single())
	b.requireRestored(before)
	require.NotNil(t, b.pod.link("net1"), "the pod's own link stays")
}

// If a link of another kind now has the NIC's index, DEL does not take that link.
func TestIndexOfAnotherLink(t *testing.T) {
	t.Parallel()
	b := newTestbed(t)
	b.host.address(nicName, "10.1.2.130/25")
	b.must("ADD", b.single())
	index := b.pod.mustLink("net1").Attrs().Index
	require.NoError(t, b.pod.LinkDel(b.pod.mustLink("net1")))
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "net1"
	attrs.Index = index
	require.NoError(t, b.pod.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}))
	b.must("DEL", b.single())
	require.NotNil(t, b.pod.link("net1"))
	require.Nil(t, b.host.link(nicName))
	require.Empty(t, b.recorded())
}
