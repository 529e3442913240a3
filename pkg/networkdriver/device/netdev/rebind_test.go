// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A NIC that the node has started to use is not rebound.
func TestRebindSparesTheNodesNetwork(t *testing.T) {
	n := newNode(t)
	n.nic.PolicyRouted = true
	prepared, err := devicetest.From(n.nic.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	n.bus.Write = func(path, _ string) error { t.Errorf("%s is written to", path); return nil }
	route := &netlink.Route{LinkIndex: n.link(t, "rail0").Attrs().Index, Gw: net.IPv4(10, 1, 2, 4)}
	for _, route.Protocol = range []netlink.RouteProtocol{unix.RTPROT_RA, unix.RTPROT_DHCP} {
		require.NoError(t, n.RouteReplace(route))
		require.NoError(t, prepared.(*NIC).checkCanRebind(), "a tenant's router would keep it from everyone")
		require.Error(t, prepared.(*NIC).checkUnusedByNode(t.Context(), n.quickView))
	}
	route.Protocol = unix.RTPROT_STATIC
	require.NoError(t, n.RouteReplace(route))
	require.ErrorContains(t, prepared.Rebind(t.Context(), device.RebindOptions{}), "its interface rail0 is part of the node's own network")
}

// A driver rebind can change the number of a virtio device, and another NIC can take the former number.
func TestVirtioIsFollowed(t *testing.T) {
	const addr = "0000:00:04.0"
	h := newHost(t)
	h.card(addr, "eth1", "virtio", "virtio3")
	h.write("bus/pci/devices/"+addr+"/vendor", virtioVendor)
	m := h.manager(nil)
	c, err := m.sysfs.card(addr)
	require.NoError(t, err)
	d := m.device(c)
	d.Original = &Original{PermMAC: "02:00:00:00:00:01"}
	d = d.beforeRebind()
	require.Equal(t, nic.Identity{Bus: "virtio", Device: "virtio3"}, d.Link())

	away := filepath.Join(h.root, "away")
	require.NoError(t, os.Rename(filepath.Join(h.root, "bus/pci/devices", addr, "virtio3"), away))
	require.Equal(t, nic.PCI(addr), d.Link())
	require.NoError(t, os.Rename(away, filepath.Join(h.root, "bus/pci/devices", addr, "virtio1")))
	require.Equal(t, nic.Identity{Bus: "virtio", Device: "virtio1"}, d.Link())
	require.Equal(t, "virtio-virtio3", d.Info().OwnerKey, "which is what was taken, and has to be given up")
}
