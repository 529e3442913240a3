// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package probe

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

const (
	repeatInterval = 250 * time.Millisecond
	maxSize        = 65535
)

// Run serves a request in the network namespace of the calling thread.
func Run(r Request) (Response, error) {
	device, err := netlink.LinkByName(r.Interface)
	if err != nil {
		return Response{}, fmt.Errorf("find interface %q: %w", r.Interface, err)
	}
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	if err != nil {
		return Response{}, err
	}
	defer conn.Close()
	link, err := readLink(conn, device)
	if err != nil {
		return Response{}, fmt.Errorf("read interface %s: %w", r.Interface, err)
	}
	var sockets []*echoSocket
	for _, t := range r.Targets {
		s, err := openEchoSocket(device.Attrs(), link.Address(t.Address.Is6()), t.Address)
		if err != nil {
			return Response{}, fmt.Errorf("open an ICMP socket on %s for %s: %w", r.Interface, t.Address, err)
		}
		defer s.Close()
		sockets = append(sockets, s)
	}
	results := make([]Result, len(r.Targets))
	var running sync.WaitGroup
	for i, t := range r.Targets {
		running.Go(func() { results[i].Largest = sockets[i].largest(t.MTU, r.Wait) })
	}
	running.Wait()
	neighbors, err := conn.Neighbors(device.Attrs().Index)
	if err != nil {
		return Response{}, fmt.Errorf("list the neighbors of %s: %w", r.Interface, err)
	}
	for i, t := range r.Targets {
		results[i].Resolved = slices.ContainsFunc(neighbors, func(n netlink.Neigh) bool {
			return n.IP.Equal(t.Address.AsSlice()) && n.State == netlink.NUD_REACHABLE
		})
	}
	return Response{link, results}, nil
}

func readLink(conn *rtlink.Conn, device netlink.Link) (Link, error) {
	link := Link{MTU: min(device.Attrs().MTU, maxSize), NoCarrier: device.Attrs().RawFlags&unix.IFF_LOWER_UP == 0}
	addresses, err := conn.Addrs(device.Attrs().Index)
	if err != nil {
		return link, err
	}
	for _, a := range addresses {
		if prefix, ok := netipx.FromStdIPNet(a.IPNet); ok && prefix.Addr().IsGlobalUnicast() {
			link.Addresses = append(link.Addresses, prefix)
		}
	}
	routes, err := conn.Routes(netlink.FAMILY_ALL,
		&netlink.Route{LinkIndex: device.Attrs().Index, Type: unix.RTN_UNICAST},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TYPE|netlink.RT_FILTER_TABLE)
	for _, r := range routes {
		if prefix, ok := netipx.FromStdIPNet(r.Dst); ok {
			link.Destinations = append(link.Destinations, prefix)
		}
		if hop, ok := netipx.FromStdIP(r.Gw); ok && !slices.Contains(link.NextHops, hop) {
			link.NextHops = append(link.NextHops, hop)
		}
	}
	return link, err
}

// protocol holds what differs between ICMP and ICMPv6.
type protocol struct {
	domain, number, level, mtuOption, headerSize int
	echoRequest                                  byte
}

// echoSocket exchanges echo messages with one address. The kernel sets their identifier and checksum.
type echoSocket struct {
	*os.File
	protocol
	fd int
	to unix.Sockaddr
}

// openEchoSocket binds to the interface, so that no probe leaves through eth0, and to the source address, which selects
// the table of policy routing. The socket never fragments.
func openEchoSocket(device *netlink.LinkAttrs, from, to netip.Addr) (*echoSocket, error) {
	if !from.IsValid() || !to.IsValid() {
		return nil, errors.New("the interface has no address of that family")
	}
	p := protocol{unix.AF_INET, unix.IPPROTO_ICMP, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, 20, 8}
	if to.Is6() {
		p = protocol{unix.AF_INET6, unix.IPPROTO_ICMPV6, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, 40, 128}
	}
	sockaddr := func(a netip.Addr) unix.Sockaddr {
		if a.Is4() {
			return &unix.SockaddrInet4{Addr: a.As4()}
		}
		return &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(device.Index)}
	}
	fd, err := unix.Socket(p.domain, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, p.number)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		// Without this option, an IPv6 address cannot be bound while it is tentative.
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1),
		unix.SetsockoptInt(fd, p.level, p.mtuOption, unix.IP_PMTUDISC_PROBE), // IPv6 has the same value
		unix.BindToDevice(fd, device.Name), unix.Bind(fd, sockaddr(from)),
	); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &echoSocket{os.NewFile(uintptr(fd), "icmp"), p, fd, sockaddr(to)}, nil
}

// largest returns [Result.Largest].
func (s *echoSocket) largest(mtu int, wait time.Duration) (largest int) {
	for _, size := range []int{SmallSize, min(StandardSize, mtu), min(maxSize, mtu)} {
		if size > largest && !s.answers(size, wait) {
			break
		}
		largest = max(largest, size)
	}
	return largest
}

// answers repeats an echo request in an IP packet of the given size until a reply of that size arrives.
func (s *echoSocket) answers(size int, wait time.Duration) bool {
	request := make([]byte, size-s.headerSize)
	reply := make([]byte, size)
	request[0] = s.echoRequest
	for range max(1, wait/repeatInterval) {
		// A packet that cannot be sent, for example without a carrier, counts as lost.
		_ = unix.Sendto(s.fd, request, 0, s.to)
		for err := s.SetReadDeadline(time.Now().Add(repeatInterval)); err == nil; {
			var n int
			n, err = s.Read(reply)
			if n == len(request) {
				return true
			}
		}
	}
	return false
}
