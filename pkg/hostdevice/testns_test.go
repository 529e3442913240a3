// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// testNS is a network namespace of a test, with a handle of the netlink library in it.
type testNS struct {
	*netlink.Handle
	t    testing.TB
	path string
}

func newTestNS(t testing.TB) *testNS {
	t.Helper()
	s := &testNS{t: t, path: testenv.NetNS(t)}
	ns, err := netns.GetFromPath(s.path)
	require.NoError(t, err)
	defer ns.Close()
	s.Handle, err = netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	t.Cleanup(s.destroy)
	s.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600) })
	s.up("lo")
	return s
}

// destroy releases the namespace, so that the kernel destroys it.
func (s *testNS) destroy() {
	if s.Handle != nil {
		s.Handle.Close()
		s.Handle = nil
	}
	if err := unix.Unmount(s.path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
		s.t.Errorf("unmount %s: %v", s.path, err)
	}
}

// do runs a function in the namespace. Processes that the function starts run there too.
func (s *testNS) do(f func() error) {
	s.t.Helper()
	require.NoError(s.t, s.try(f))
}

func (s *testNS) try(f func() error) error {
	return kernel.OnOwnThread(func() error {
		ns, err := netns.GetFromPath(s.path)
		if err == nil {
			err = errors.Join(netns.Set(ns), ns.Close())
		}
		if err == nil {
			err = f()
		}
		return err
	})
}

// link returns a link by name, nil if there is none.
func (s *testNS) link(name string) netlink.Link {
	s.t.Helper()
	link, err := s.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	require.NoError(s.t, err)
	return link
}

func (s *testNS) mustLink(name string) netlink.Link {
	s.t.Helper()
	link := s.link(name)
	require.NotNil(s.t, link, "link %s in %s", name, s.path)
	return link
}

func isUp(link netlink.Link) bool { return link.Attrs().RawFlags&unix.IFF_UP != 0 }

func (s *testNS) up(name string) {
	s.t.Helper()
	require.NoError(s.t, s.LinkSetUp(s.mustLink(name)))
}

// address adds addresses such as "10.1.2.5/31" and "10.1.2.5 peer 10.1.2.4/31".
func (s *testNS) address(name string, addrs ...string) {
	s.t.Helper()
	for _, a := range addrs {
		local, peer, pointToPoint := strings.Cut(a, " peer ")
		if pointToPoint {
			local += "/32"
		}
		addr, err := netlink.ParseAddr(local)
		require.NoError(s.t, err)
		if pointToPoint {
			addr.Peer, err = netlink.ParseIPNet(peer)
			require.NoError(s.t, err)
		}
		if addr.IP.To4() == nil {
			addr.Flags = unix.IFA_F_NODAD // usable at once
		}
		require.NoError(s.t, s.AddrAdd(s.mustLink(name), addr), a)
	}
}

// veth creates a veth pair with one end in another namespace, and brings both ends up.
func (s *testNS) veth(name string, other *testNS, peer string) {
	s.t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	ns, err := netns.GetFromPath(other.path)
	require.NoError(s.t, err)
	defer ns.Close()
	require.NoError(s.t, s.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: peer, PeerNamespace: netlink.NsFd(ns)}))
	s.up(name)
	other.up(peer)
}

// routes returns the IPv4 routes of a table in the style of ip route, sorted.
func (s *testNS) routes(table int) []string {
	s.t.Helper()
	list, err := s.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: table}, netlink.RT_FILTER_TABLE)
	require.NoError(s.t, err)
	names := map[int]string{}
	links, err := s.LinkList()
	require.NoError(s.t, err)
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	out := []string{}
	for _, r := range list {
		text := r.Dst.String()
		if r.Gw != nil {
			text += " via " + r.Gw.String()
		}
		out = append(out, text+" dev "+names[r.LinkIndex])
	}
	slices.Sort(out)
	return out
}

// rules returns the rules of a family that are not the kernel's own.
func (s *testNS) rules(family int) []string {
	s.t.Helper()
	list, err := s.RuleList(family)
	require.NoError(s.t, err)
	out := []string{}
	for _, r := range list {
		if r.Src != nil {
			out = append(out, fmt.Sprintf("from %s lookup %d", r.Src.IP, r.Table))
		}
	}
	slices.Sort(out)
	return out
}

// snapshot returns the state of the namespace's links that must be restored, as comparable text.
func (s *testNS) snapshot() []string {
	s.t.Helper()
	place, err := nic.Open(slog.New(slog.DiscardHandler), s.path, "")
	require.NoError(s.t, err)
	defer place.Close()
	links, err := place.List()
	require.NoError(s.t, err)
	out := []string{}
	for _, l := range links {
		st, err := readState(place, l)
		require.NoError(s.t, err)
		slices.Sort(st.AltNames) // the kernel lists them in the order of adding
		// The kernel adds link-local addresses a moment after a link comes up, so ignore them.
		st.Addresses = slices.DeleteFunc(st.Addresses, func(a nic.Address) bool { return a.Local.Is6() && a.Local.IsLinkLocalUnicast() })
		text, err := json.Marshal(st)
		require.NoError(s.t, err)
		out = append(out, string(text))
	}
	slices.Sort(out)
	return out
}

// serve runs a TCP echo server on an address.
func (s *testNS) serve(addr string) {
	s.t.Helper()
	var listener net.Listener
	s.do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(addr, "7"))
		return err
	})
	s.t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn)
			}()
		}
	}()
}

// ping sends data to an echo server and waits for the reply. An empty from lets the kernel choose the source address.
func (s *testNS) ping(from, to string) error {
	return s.try(func() error {
		dialer := net.Dialer{Timeout: 5 * time.Second}
		if from != "" {
			dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from)}
		}
		conn, err := dialer.Dial("tcp", net.JoinHostPort(to, "7"))
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
			return err
		}
		if _, err := conn.Write([]byte("there")); err != nil {
			return err
		}
		back := make([]byte, 5)
		_, err = io.ReadFull(conn, back)
		if err == nil && string(back) != "there" {
			err = fmt.Errorf("%q came back", back)
		}
		return err
	})
}
