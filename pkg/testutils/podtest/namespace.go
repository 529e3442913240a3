// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podtest

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// NS is a network namespace for one test. It has a handle of the netlink library, so that tests check the agent's
// work independently of the agent's code.
type NS struct {
	*netlink.Handle
	TB    testing.TB
	Path  string
	links int // the number of links created so far
}

// NewNS creates a namespace that only its bind mount keeps alive.
func NewNS(tb testing.TB) *NS {
	tb.Helper()
	path := testenv.NetNS(tb)
	ns := &NS{TB: tb, Path: path}
	tb.Cleanup(func() { ns.Destroy() })
	handle, err := netns.GetFromPath(path)
	require.NoError(tb, err)
	defer func() { require.NoError(tb, handle.Close()) }()
	ns.Handle, err = netlink.NewHandleAt(handle, unix.NETLINK_ROUTE)
	require.NoError(tb, err)
	return ns
}

// Destroy unmounts the namespace and closes the socket that would keep it alive.
func (ns *NS) Destroy() {
	if ns.Handle != nil {
		ns.Close()
		ns.Handle = nil
	}
	if err := unix.Unmount(ns.Path, unix.MNT_DETACH); err != nil && err != unix.EINVAL {
		ns.TB.Errorf("unmount %s: %v", ns.Path, err)
	}
}

// Dial opens a socket in the namespace, for requests that the library cannot send to another namespace.
func (ns *NS) Dial() *rtlink.Conn {
	ns.TB.Helper()
	opened, err := netnamespace.Open(ns.Path)
	require.NoError(ns.TB, err)
	defer opened.Close()
	c, err := rtlink.Dial(slog.New(slog.DiscardHandler), opened)
	require.NoError(ns.TB, err)
	return c
}

// AddLink creates a link with a unique alias that identifies it.
func (ns *NS) AddLink(name string) FakeDevice {
	ns.TB.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	peer := fmt.Sprint("peer-", ns.links)
	ns.links++
	require.NoError(ns.TB, ns.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: peer}))
	alias := peer + " of " + ns.Path
	require.NoError(ns.TB, ns.LinkSetAlias(ns.Link(name), alias))
	d := FakeDevice{Name: name, Peer: peer,
		ID: nic.Identity{Kind: "veth", Index: ns.Link(name).Attrs().Index, Alias: alias}}
	return ns.Prepared(d, name)
}

// Prepared returns the device with its link's current state as the host state.
func (ns *NS) Prepared(d FakeDevice, name string) FakeDevice {
	ns.TB.Helper()
	d.Host = nic.Read(ns.Link(name))
	return d
}

// Link returns a link that must exist.
func (ns *NS) Link(name string) netlink.Link {
	ns.TB.Helper()
	link, err := ns.LinkByName(name)
	require.NoError(ns.TB, err, "link %s", name)
	return link
}

// Names returns the names of all links except lo and the peers of the test's own links.
func (ns *NS) Names() []string {
	ns.TB.Helper()
	links, err := ns.LinkList()
	require.NoError(ns.TB, err)
	names := []string{}
	for _, l := range links {
		if name := l.Attrs().Name; name != "lo" && !strings.HasPrefix(name, "peer-") {
			names = append(names, name)
		}
	}
	return names
}

// TempName returns the name of the link that has a temporary name.
func (ns *NS) TempName() string {
	ns.TB.Helper()
	i := slices.IndexFunc(ns.Names(), nic.IsTempName)
	require.GreaterOrEqual(ns.TB, i, 0, "no temporary name among %q", ns.Names())
	return ns.Names()[i]
}

// RequireRestored checks that a device's link is on the host in its original state.
func (ns *NS) RequireRestored(d FakeDevice) {
	ns.TB.Helper()
	link := ns.Link(d.Host.Name)
	require.True(ns.TB, d.ID.Matches(link), "%s is another link", d.Host.Name)
	now := nic.Read(link)
	require.ElementsMatch(ns.TB, d.Host.AltNames, now.AltNames, "alternative names")
	now.AltNames = d.Host.AltNames
	require.Equal(ns.TB, d.Host, now)
}

// Run calls the function on a thread in the namespace.
func (ns *NS) Run(do func() error) {
	ns.TB.Helper()
	opened, err := netnamespace.Open(ns.Path)
	require.NoError(ns.TB, err)
	defer opened.Close()
	require.NoError(ns.TB, kernel.OnOwnThread(func() error {
		if err := unix.Setns(opened.FD, unix.CLONE_NEWNET); err != nil {
			return err
		}
		return do()
	}))
}

// IP runs commands of the program ip in the namespace, and returns their output.
func (ns *NS) IP(commands ...string) string {
	ns.TB.Helper()
	return testenv.IP(ns.TB, ns.Path, commands...)
}

// Sysctl reads a network sysctl in the namespace.
func (ns *NS) Sysctl(file string) string {
	ns.TB.Helper()
	var value []byte
	ns.Run(func() (err error) {
		value, err = os.ReadFile("/proc/sys/net/" + file)
		return err
	})
	return strings.TrimSpace(string(value))
}

// SetSysctl writes a network sysctl in the namespace.
func (ns *NS) SetSysctl(file, value string) {
	ns.TB.Helper()
	ns.Run(func() error { return os.WriteFile("/proc/sys/net/"+file, []byte(value), 0) })
}

// ListenUDP opens a socket in the namespace until the test ends.
func (ns *NS) ListenUDP(addr netip.Addr) (conn *net.UDPConn) {
	ns.TB.Helper()
	ns.Run(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 4000)))
		return err
	})
	ns.TB.Cleanup(func() { _ = conn.Close() })
	return conn
}

// RoutesOf returns a link's routes in a table, without the link-local and multicast routes that the kernel adds.
func (ns *NS) RoutesOf(index, table int) []string {
	ns.TB.Helper()
	var found []string
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		routes, err := ns.RouteListFiltered(family, &netlink.Route{LinkIndex: index, Table: table},
			netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
		require.NoError(ns.TB, err)
		for _, r := range routes {
			if r.Dst.IP.IsLinkLocalUnicast() || r.Dst.IP.IsMulticast() {
				continue
			}
			text := r.Dst.String()
			if r.Gw != nil {
				text += " via " + r.Gw.String()
			}
			found = append(found, text)
		}
	}
	slices.Sort(found)
	return found
}

// AddPrimary gives the namespace an eth0 with default routes, as a CNI plugin does.
func (ns *NS) AddPrimary() {
	peer := ns.AddLink("eth0").Peer
	eth0 := ns.Link("eth0")
	require.NoError(ns.TB, ns.LinkSetUp(ns.Link(peer)))
	require.NoError(ns.TB, ns.LinkSetUp(eth0))
	for address, gateway := range map[string]string{"10.244.1.5/24": "10.244.1.1", "fd00:1::5/64": "fd00:1::1"} {
		addr, err := netlink.ParseAddr(address)
		require.NoError(ns.TB, err)
		require.NoError(ns.TB, ns.AddrAdd(eth0, addr))
		require.NoError(ns.TB, ns.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Gw: net.ParseIP(gateway)}))
	}
}

// InterfaceFor asks the kernel by which interface it would send a packet. from may be empty.
func (ns *NS) InterfaceFor(to, from string) string {
	routes, err := ns.RouteGetWithOptions(net.ParseIP(to), &netlink.RouteGetOptions{SrcAddr: net.ParseIP(from)})
	require.NoError(ns.TB, err)
	link, err := ns.LinkByIndex(routes[0].LinkIndex)
	require.NoError(ns.TB, err)
	return link.Attrs().Name
}

// CachedMAC returns the MAC address that the namespace has cached for an IP address on a link.
func (ns *NS) CachedMAC(index int, addr string) string {
	ns.TB.Helper()
	list, err := ns.NeighList(index, netlink.FAMILY_ALL)
	require.NoError(ns.TB, err)
	for _, n := range list {
		if n.IP.Equal(net.ParseIP(addr)) {
			return n.HardwareAddr.String()
		}
	}
	return ""
}
