// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// exchange is a use of ordinary sockets in two network namespaces.
type exchange struct {
	name string
	try  func(deadline time.Time) error
}

// failing tries the exchanges at the same time, and returns those that fail.
func failing(all []*exchange, timeout time.Duration) (failed []*exchange) {
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for n, e := range all {
		running.Go(func() { errs[n] = e.try(time.Now().Add(timeout)) })
	}
	running.Wait()
	for n, err := range errs {
		if err != nil {
			failed = append(failed, all[n])
		}
	}
	return failed
}

type endpoint struct {
	netns, link string
	addr        netip.Addr
}

// zoned must run in the namespace of the link. Go's cache of names knows only one namespace, so the zone is a number.
func zoned(addr netip.Addr, link string) netip.Addr {
	if found, err := net.InterfaceByName(link); err == nil && addr.Is6() && addr.IsLinkLocalUnicast() {
		return addr.WithZone(fmt.Sprint(found.Index))
	}
	return addr
}

// dial connects from the endpoint. With options, the packets have IP options or the highest hop limit.
func (e endpoint) dial(network string, to netip.AddrPort, options bool, deadline time.Time) (net.Conn, error) {
	return testenv.InNetNS(e.netns, func() (net.Conn, error) {
		local := netip.AddrPortFrom(zoned(e.addr, e.link), 0)
		remote := netip.AddrPortFrom(zoned(to.Addr(), e.link), to.Port())
		dialer := net.Dialer{Deadline: deadline}
		address := remote.String()
		switch network {
		case "tcp":
			dialer.LocalAddr = net.TCPAddrFromAddrPort(local)
		case "udp":
			dialer.LocalAddr = net.UDPAddrFromAddrPort(local)
		default:
			dialer.LocalAddr = &net.IPAddr{IP: e.addr.AsSlice(), Zone: local.Addr().Zone()}
			address = remote.Addr().String()
		}
		dialer.Control = func(_, _ string, c syscall.RawConn) (err error) {
			_ = c.Control(func(fd uintptr) {
				const recordRoute = "\x07\x07\x04\x00\x00\x00\x00\x00"
				if options && e.addr.Is4() {
					err = unix.SetsockoptString(int(fd), unix.IPPROTO_IP, unix.IP_OPTIONS, recordRoute)
				} else if options {
					err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, 255)
				}
			})
			return err
		}
		conn, err := dialer.Dial(network, address)
		if err == nil {
			err = conn.SetDeadline(deadline)
		}
		return conn, err
	})
}

// unicast returns the exchanges that one endpoint begins, with small packets and with fragments that have options.
func unicast(from, to endpoint) (all []*exchange) {
	for _, size := range []int{100, 3000} {
		for name, try := range map[string]func(from, to endpoint, size int, deadline time.Time) error{
			"TCP": connect, "UDP": echo, "ping": ping,
		} {
			all = append(all, &exchange{
				fmt.Sprintf("%s of %d bytes from %s to %s", name, size, from.addr, to.addr),
				func(deadline time.Time) error { return try(from, to, size, deadline) },
			})
		}
	}
	return all
}

func isLarge(size int) bool { return size > 1500 }

func connect(from, to endpoint, size int, deadline time.Time) error {
	server, err := testenv.InNetNS(to.netns, func() (*net.TCPListener, error) {
		return net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(zoned(to.addr, to.link), 0)))
	})
	if err != nil {
		return err
	}
	defer server.Close()
	port := server.Addr().(*net.TCPAddr).AddrPort().Port()
	conn, err := from.dial("tcp", netip.AddrPortFrom(to.addr, port), isLarge(size), deadline)
	if err != nil {
		return err
	}
	return conn.Close()
}

func echo(from, to endpoint, size int, deadline time.Time) error {
	server, err := testenv.InNetNS(to.netns, func() (*net.UDPConn, error) {
		return net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(zoned(to.addr, to.link), 0)))
	})
	if err != nil {
		return err
	}
	defer server.Close()
	port := server.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	conn, err := from.dial("udp", netip.AddrPortFrom(to.addr, port), isLarge(size), deadline)
	if err != nil {
		return err
	}
	defer conn.Close()
	buffer := make([]byte, size)
	_, _ = conn.Write(buffer)
	_ = server.SetDeadline(deadline)
	_, client, err := server.ReadFromUDPAddrPort(buffer)
	if err != nil {
		return err
	}
	_, _ = server.WriteToUDPAddrPort(buffer, netip.AddrPortFrom(client.Addr().WithZone(""), client.Port()))
	_, err = conn.Read(buffer)
	return err
}

func ping(from, to endpoint, size int, deadline time.Time) error {
	network := "ip4:icmp"
	request := icmp.Type(ipv4.ICMPTypeEcho)
	reply := byte(ipv4.ICMPTypeEchoReply)
	if from.addr.Is6() {
		network = "ip6:ipv6-icmp"
		request = ipv6.ICMPTypeEchoRequest
		reply = byte(ipv6.ICMPTypeEchoReply)
	}
	conn, err := from.dial(network, netip.AddrPortFrom(to.addr, 0), isLarge(size), deadline)
	if err != nil {
		return err
	}
	defer conn.Close()
	message, err := (&icmp.Message{Type: request, Body: &icmp.Echo{Data: make([]byte, size)}}).Marshal(nil)
	if err != nil {
		return err
	}
	_, _ = conn.Write(message)
	for buffer := make([]byte, 2*size); ; {
		n, _, err := conn.(*net.IPConn).ReadFrom(buffer)
		if err != nil || n == len(message) && buffer[0] == reply {
			return err
		}
	}
}

// multicast returns the exchanges in which a sender names its interface, and lets the kernel choose its address. Both
// endpoints have the group's address.
func multicast(from, to endpoint) (all []*exchange) {
	try := func(size int, deadline time.Time) error {
		port := 0
		join := func(e endpoint) (*net.UDPConn, error) {
			return testenv.InNetNS(e.netns, func() (*net.UDPConn, error) {
				link, err := net.InterfaceByName(e.link)
				if err != nil {
					return nil, err
				}
				conn, err := net.ListenMulticastUDP("udp", link, &net.UDPAddr{IP: e.addr.AsSlice(), Port: port})
				if err == nil && e.addr.Is6() {
					err = ipv6.NewPacketConn(conn).SetMulticastHopLimit(255)
				}
				return conn, err
			})
		}
		receiver, err := join(to)
		if err != nil {
			return err
		}
		defer receiver.Close()
		port = receiver.LocalAddr().(*net.UDPAddr).Port
		sender, err := join(from)
		if err != nil {
			return err
		}
		defer sender.Close()
		buffer := slices.Repeat([]byte{1}, size)
		_, _ = sender.WriteToUDP(buffer, &net.UDPAddr{IP: to.addr.AsSlice(), Port: port})
		_ = receiver.SetDeadline(deadline)
		_, err = receiver.Read(buffer)
		return err
	}
	for _, size := range []int{100, 3000} {
		all = append(all, &exchange{
			fmt.Sprintf("multicast of %d bytes to %s on %s", size, to.addr, from.link),
			func(deadline time.Time) error { return try(size, deadline) },
		})
	}
	return all
}
