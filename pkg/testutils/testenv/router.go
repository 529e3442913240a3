// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package testenv

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// Advertisement is a router advertisement (RFC 4861, 4.2), whose lifetimes are about an hour.
type Advertisement struct {
	// Prefixes are for SLAAC. Deprecated are too, but their preferred lifetime has ended.
	Prefixes, Deprecated []netip.Prefix
	// Routes lead through the router (RFC 4191).
	Routes []netip.Prefix
	// IsNoDefault says that the sender is no default router.
	IsNoDefault bool
}

// AdvertiseRouter sends an [Advertisement] with these prefixes.
func AdvertiseRouter(tb testing.TB, netns, link string, from netip.Addr, prefixes ...netip.Prefix) {
	tb.Helper()
	Advertisement{Prefixes: prefixes}.Send(tb, netns, link, from)
}

// Send sends it once from a link-local address of a link. It sends nothing while the link is not ready, so the caller
// repeats it.
func (a Advertisement) Send(tb testing.TB, netns, link string, from netip.Addr) {
	tb.Helper()
	const advertisement, prefixOption, routeOption, onLinkAndAutonomous = 134, 3, 24, 0xc0
	message := []byte{0: advertisement, 6: 0x10, 15: 0}
	if a.IsNoDefault {
		message[6] = 0
	}
	for n, p := range slices.Concat(a.Prefixes, a.Deprecated) {
		option := []byte{prefixOption, 4, byte(p.Bits()), onLinkAndAutonomous, 6: 0x10, 10: 0x10, 15: 0}
		if n >= len(a.Prefixes) {
			option[10] = 0
		}
		message = slices.Concat(message, option, p.Addr().AsSlice())
	}
	for _, p := range a.Routes {
		message = slices.Concat(message, []byte{routeOption, 3, byte(p.Bits()), 6: 0x10, 7: 0}, p.Addr().AsSlice())
	}
	_, err := InNetNS(netns, func() (none struct{}, _ error) {
		found, err := net.InterfaceByName(link)
		if err != nil {
			return none, err
		}
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
		if err != nil {
			return none, err
		}
		defer unix.Close(fd)
		on := func(a netip.Addr) *unix.SockaddrInet6 {
			return &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(found.Index)}
		}
		err = errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0), unix.Bind(fd, on(from)))
		if err != nil {
			return none, err
		}
		return none, unix.Sendto(fd, message, 0, on(netip.IPv6LinkLocalAllNodes()))
	})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENETUNREACH) {
		tb.Errorf("advertise a router on %s: %v", link, err)
	}
}
