// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// host is a network namespace with the NIC nic0, which is one end of a veth pair.
type host struct {
	*netlink.Handle
	t testing.TB
	k kernel
	// namespaces are the other namespaces of the node.
	namespaces []string
}

func newHost(t testing.TB, kind types.DeviceManagerType) *host {
	t.Helper()
	path := testenv.NetNS(t)
	ns, err := netns.GetFromPath(path)
	require.NoError(t, err)
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	t.Cleanup(h.Close)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "nic0"
	attrs.Flags = net.FlagUp
	require.NoError(t, h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "switch"}))
	require.NoError(t, h.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "switch"}}))
	node := &host{Handle: h, t: t}
	node.k = kernel{
		log: slog.New(slog.DiscardHandler), netns: path, kind: kind.String(), sysfs: t.TempDir(), sysctls: t.TempDir(),
		state: &state{namespaces: node.search, untagged: newUntagged(kind)},
	}
	return node
}

func (h *host) names() []string {
	h.t.Helper()
	links, err := h.LinkList()
	require.NoError(h.t, err)
	names := []string{}
	for _, l := range links {
		if l.Attrs().Name != "lo" {
			names = append(names, l.Attrs().Name)
		}
	}
	slices.Sort(names)
	return names
}

func (h *host) share(mode, name, owner string) device.Extended {
	kind := types.DeviceManagerType(h.k.kind)
	p := &parent{kernel: h.k, manager: kind, Parent: Parent{IfName: "nic0", Mode: mode, Links: 9}, mtu: 1500}
	return p.newShare(p.Info().Name+"-"+name, owner)
}

// needs skips the test if the kernel does not support the link kind. The lab's kernels do.
func (h *host) needs(kind string) {
	h.t.Helper()
	nic, err := h.LinkByName("nic0")
	require.NoError(h.t, err)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "probe"
	attrs.ParentIndex = nic.Attrs().Index
	var probe netlink.Link = &netlink.GenericLink{LinkAttrs: attrs, LinkType: kind}
	if kind == "vlan" {
		probe = &netlink.Vlan{LinkAttrs: attrs, VlanId: 9}
	}
	if err := h.LinkAdd(probe); err != nil {
		h.t.Skipf("the kernel has no %s links: %v", kind, err)
	}
	require.NoError(h.t, h.LinkDel(probe))
}

func TestLinks(t *testing.T) {
	for _, c := range []struct {
		kind types.DeviceManagerType
		mode string
	}{
		{types.DeviceManagerTypeMacvlan, "bridge"}, {types.DeviceManagerTypeMacvlan, "private"}, {types.DeviceManagerTypeMacvlan, "vepa"},
		{types.DeviceManagerTypeIPvlan, "L2"}, {types.DeviceManagerTypeIPvlan, "L3"},
	} {
		t.Run(c.kind.String()+" "+c.mode, func(t *testing.T) {
			h := newHost(t, c.kind)
			h.needs(c.kind.String())
			before := h.names()
			one, err := devicetest.From(h.share(c.mode, "one", "1").Setup(t.Context(), types.DeviceConfig{}))
			require.NoError(t, err)
			two, err := devicetest.From(h.share(c.mode, "two", "2").Setup(t.Context(), types.DeviceConfig{}))
			require.NoError(t, err)
			again, err := devicetest.From(one.Setup(t.Context(), types.DeviceConfig{}))
			require.NoError(t, err)
			require.Equal(t, one, again)

			l, err := h.LinkByName(one.Info().KernelIfName)
			require.NoError(t, err)
			require.True(t, one.Link().Matches(l))
			require.False(t, two.Link().Matches(l))
			require.Zero(t, l.Attrs().RawFlags&unix.IFF_UP, "it is for the pod to be up")
			switch l := l.(type) {
			case *netlink.Macvlan:
				require.Equal(t, macvlanModes[c.mode], l.Mode)
				require.Equal(t, one.HostState().MAC, l.HardwareAddr.String())
			case *netlink.IPVlan:
				require.Equal(t, ipvlanModes[c.mode], l.Mode)
			}

			// The pod's namespace is deleted, and the link with it.
			require.NoError(t, h.LinkDel(l))
			again, err = devicetest.From(one.Setup(t.Context(), types.DeviceConfig{}))
			require.NoError(t, err)
			require.NotEqual(t, one.Link().Index, again.Link().Index)
			require.Equal(t, one.HostState().MAC, again.HostState().MAC)

			// The subinterface returns to the host network namespace under another name.
			l, err = h.LinkByName(again.Info().KernelIfName)
			require.NoError(t, err)
			require.NoError(t, h.LinkSetName(l, "net1"))
			for range 2 {
				require.NoError(t, again.Free(t.Context(), types.DeviceConfig{}))
				require.NoError(t, two.Free(t.Context(), types.DeviceConfig{}))
			}
			require.Equal(t, before, h.names())
		})
	}
}

// If the agent exits between two kernel requests, the next agent recognizes the leftover link.
func TestUnfinishedLink(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	before := h.names()
	dev := h.share("bridge", "one", "1")
	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	add := func(group uint32) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = dev.Info().KernelIfName
		attrs.ParentIndex = nic.Attrs().Index
		attrs.Group = group
		require.NoError(t, h.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}))
	}
	add(unfinishedGroup)
	require.NoError(t, dev.Free(t.Context(), types.DeviceConfig{}))
	require.Equal(t, before, h.names())

	add(unfinishedGroup)
	prepared, err := devicetest.From(dev.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.NoError(t, prepared.Free(t.Context(), types.DeviceConfig{}))
	require.Equal(t, before, h.names())

	add(0) // a link that the driver did not create
	require.NoError(t, dev.Free(t.Context(), types.DeviceConfig{}))
	require.Contains(t, h.names(), dev.Info().KernelIfName)
	_, err = dev.Setup(t.Context(), types.DeviceConfig{})
	require.ErrorIs(t, err, unix.EEXIST)
}

func TestScan(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	m := newManager(types.DeviceManagerTypeMacvlan, Parent{IfName: "nic0", Mode: "bridge", Links: 2}, Parent{IfName: "lo", Mode: "bridge", Links: 2},
		Parent{IfName: "none", Mode: "bridge", Links: 2}, Parent{IfName: "port", Mode: "bridge", Links: 2},
		Parent{IfName: "mv", Mode: "bridge", Links: 2}, Parent{IfName: "portpeer", Mode: "bridge", Links: 2},
		Parent{IfName: "dummy0", Mode: "bridge", Links: 2})
	m.kernel = h.k
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "br0"
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	require.NoError(t, h.LinkAdd(bridge))
	attrs.Name = "port"
	attrs.MasterIndex = bridge.Index
	require.NoError(t, h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "portpeer"}))
	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	attrs.Name = "mv"
	attrs.MasterIndex = 0
	attrs.ParentIndex = nic.Attrs().Index
	require.NoError(t, h.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}))

	attrs.Name = "dummy0"
	attrs.ParentIndex = 0
	ours := &netlink.Veth{LinkAttrs: attrs, PeerName: "dummypeer"} // not every kernel has dummy links
	require.NoError(t, h.LinkAdd(ours))
	require.NoError(t, h.LinkSetAlias(ours, aliasOf("dummy0")))

	s, err := m.scan()
	require.NoError(t, err)
	require.Len(t, s.Devices, 1, "a NIC with the node's own addresses or links can have more")
	require.Equal(t, "macvlan-nic0", s.Devices[0].IfName())
	require.Equal(t, 2, device.InfoOf(s.Devices[0]).Shares)
	problems := map[string]string{}
	for _, p := range s.Problems {
		problems[p.Field] = p.Message
	}
	require.Equal(t, map[string]string{
		"macvlan.parents[1].ifName": "lo is no Ethernet interface, so that it cannot have macvlan links (candidates: br0)",
		"macvlan.parents[2].ifName": "none is not an interface of the node (candidates: br0)",
		"macvlan.parents[3].ifName": "port is a port of br0, so that it cannot have macvlan links (candidates: br0)",
		"macvlan.parents[4].ifName": "mv is a macvlan link itself, so that it cannot have macvlan links (candidates: br0)",
		"macvlan.parents[6].ifName": "dummy0 was created by the driver, which gives it to a pod or removes it, so that it cannot have macvlan links (candidates: br0)",
	}, problems)
	require.Len(t, s.Skipped, 6)
	require.Equal(t, types.Skipped{Device: "macvlan-portpeer", Reason: "its parent portpeer is down; to fix it: on the node, run: ip link set portpeer up", Cause: types.CausePFDown, Of: types.OfPF},
		s.Skipped[4])

	require.NoError(t, h.LinkSetDown(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "switch"}}))
	s, err = m.scan()
	require.NoError(t, err)
	require.Equal(t, types.Skipped{Device: "macvlan-nic0", Reason: "its parent nic0 has no carrier; to fix it: check the cable and the switch",
		Cause: types.CauseNoCarrier, Of: types.OfPF}, s.Skipped[0])
}

// A NIC delivers frames to the ipvlan link that has their address before the node sees them.
func TestNodesAddresses(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeIPvlan)
	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	own, err := netlink.ParseAddr("192.0.2.1/24")
	require.NoError(t, err)
	require.NoError(t, h.AddrAdd(nic, own))
	before := h.names()
	dev := h.share("L2", "one", "1")
	_, err = dev.Setup(t.Context(), types.DeviceConfig{Network: "n", Joined: &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}}})
	require.ErrorContains(t, err, "address 192.0.2.1 is the node's own")
	require.Equal(t, before, h.names())
}

// The VLAN link is created with its first subinterface and deleted with the last. An existing VLAN link is used and
// kept.
func TestVLAN(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	h.needs("vlan")
	before := h.names()
	vlan := 7
	cfg := types.DeviceConfig{Vlan: &vlan}
	one, err := devicetest.From(h.share("bridge", "one", "1").Setup(t.Context(), cfg))
	require.NoError(t, err)
	two, err := devicetest.From(h.share("bridge", "two", "2").Setup(t.Context(), cfg))
	require.NoError(t, err)
	v, err := h.LinkByName("nic0.7")
	require.NoError(t, err)
	require.Equal(t, uint32(unix.IFF_UP|unix.IFF_NOARP), v.Attrs().RawFlags&(unix.IFF_UP|unix.IFF_NOARP), "the host does not speak there")
	l, err := h.LinkByName(one.Info().KernelIfName)
	require.NoError(t, err)
	require.Equal(t, v.Attrs().Index, l.Attrs().ParentIndex)
	for range 2 {
		require.NoError(t, one.Free(t.Context(), cfg))
		require.Contains(t, h.names(), "nic0.7")
	}
	for range 2 {
		require.NoError(t, two.Free(t.Context(), cfg))
		require.Equal(t, before, h.names())
	}

	// The agent exited before it marked its VLAN link or created a subinterface on it.
	conn, err := h.k.openHost()
	require.NoError(t, err)
	defer conn.Close()
	nic, err := conn.ByName("nic0")
	require.NoError(t, err)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "nic0.7"
	attrs.ParentIndex = nic.Attrs().Index
	attrs.Group = unfinishedGroup
	require.NoError(t, h.LinkAdd(&netlink.Vlan{LinkAttrs: attrs, VlanId: vlan}))
	require.NoError(t, one.Free(t.Context(), cfg))
	require.Equal(t, before, h.names())
	_, err = h.k.joinVLAN(t.Context(), conn, nic, vlan, one.Info().Name)
	require.NoError(t, err)
	require.NoError(t, one.Free(t.Context(), cfg))
	require.Equal(t, before, h.names())

	attrs.Name = "storage"
	attrs.Group = 0
	attrs.Flags = net.FlagUp
	require.NoError(t, h.LinkAdd(&netlink.Vlan{LinkAttrs: attrs, VlanId: vlan}))
	one, err = devicetest.From(one.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.NoError(t, one.Free(t.Context(), cfg))
	require.Contains(t, h.names(), "storage")
}

// A subinterface returns to the host network namespace even if it can no longer have its parent's published MTU.
func TestSmallerMTU(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	dev, err := devicetest.From(h.share("bridge", "one", "1").Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	pod := testenv.NetNS(t)
	mover := links.New(h.k.log, links.Config{HostNetNS: h.k.netns, Sysfs: h.k.sysfs})
	_, err = mover.Attach(t.Context(), pod, dev, 0, types.DeviceConfig{PodIfName: "net1"}, nil)
	require.NoError(t, err)
	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	require.NoError(t, h.LinkSetMTU(nic, 1400))
	require.NoError(t, mover.Detach(t.Context(), pod, dev))
}

// An interface that is already in a VLAN can be a parent, but not for that same VLAN.
func TestParentInVLAN(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	h.needs("vlan")
	lower, err := h.LinkByName("nic0")
	require.NoError(t, err)
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}
	require.NoError(t, h.LinkAdd(bridge))
	require.NoError(t, h.LinkAdd(&netlink.Vlan{LinkAttrs: netlink.LinkAttrs{Name: "nic0.5", ParentIndex: lower.Attrs().Index}, VlanId: 5}))
	require.NoError(t, h.LinkAdd(&netlink.Vlan{LinkAttrs: netlink.LinkAttrs{Name: "nic0.6", ParentIndex: lower.Attrs().Index, MasterIndex: bridge.Index}, VlanId: 6}))
	nics, err := h.k.nics()
	require.NoError(t, err)
	require.Empty(t, nics["nic0"].unsuitable)
	require.Empty(t, nics["br0"].unsuitable)
	require.Empty(t, nics["nic0.5"].unsuitable)
	require.Equal(t, []string{"nic0"}, nics["nic0.5"].cards)

	p := &parent{kernel: h.k, manager: macvlan, Parent: Parent{IfName: "nic0.5", Mode: "bridge"}, mtu: 1500}
	require.NoError(t, h.LinkSetUp(h.link("nic0.5")))
	_, err = p.newShare("a", "a").Setup(t.Context(), network(5, 0))
	require.ErrorContains(t, err, "frames would get that tag twice")
	dev, err := devicetest.From(p.newShare("a", "a").Setup(t.Context(), network(0, 0)))
	require.NoError(t, err)
	require.Equal(t, h.link("nic0.5").Attrs().Index, h.link(dev.Info().KernelIfName).Attrs().ParentIndex)
}

// The agent would otherwise announce to the node's neighbours that the pod has the node's address.
func TestNodesAddressOnMacvlan(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	own, err := netlink.ParseAddr("192.0.2.1/24")
	require.NoError(t, err)
	require.NoError(t, h.AddrAdd(nic, own))
	cfg, err := types.ParseDeviceConfig([]byte(`{"addresses": ["192.0.2.1/24"]}`))
	require.NoError(t, err)
	_, err = h.share("bridge", "one", "1").Setup(t.Context(), cfg)
	require.ErrorContains(t, err, "address 192.0.2.1 is the node's own")
}
