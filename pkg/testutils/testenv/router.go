// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// Advertisement is a router advertisement (RFC 4861, 4.2), whose lifetimes are about an hour by default.
type Advertisement struct {
	// Prefixes are for SLAAC. Deprecated are too, but their preferred lifetime has ended.
	Prefixes, Deprecated []netip.Prefix
	// Routes lead through the router (RFC 4191).
	Routes []netip.Prefix
	// IsNoDefault says that the sender is no default router.
	IsNoDefault bool
	// Preference is that of the sender as a default router: -1, 0 or 1.
	Preference int
	// PrefixOptions and RouteOptions are for the tests that choose flags and lifetimes.
	PrefixOptions []PrefixOption
	RouteOptions  []RouteOption
}

// PrefixOption is an advertised prefix with its flags, and its lifetimes in seconds.
type PrefixOption struct {
	Prefix                 netip.Prefix
	IsOnLink, IsAutonomous bool
	Valid, Preferred       uint32
}

// RouteOption is an advertised route with its lifetime in seconds. Its preference is -1, 0 or 1.
type RouteOption struct {
	Prefix     netip.Prefix
	Preference int
	Lifetime   uint32
}

func (a Advertisement) message() []byte {
	const advertisement, lifetime = 134, 0x1000
	message := []byte{0: advertisement, 5: preferenceBits(a.Preference), 15: 0}
	if !a.IsNoDefault {
		binary.BigEndian.PutUint16(message[6:], lifetime)
	}
	prefixes, routes := slices.Clone(a.PrefixOptions), slices.Clone(a.RouteOptions)
	for _, p := range a.Prefixes {
		prefixes = append(prefixes, PrefixOption{p, true, true, lifetime, lifetime})
	}
	for _, p := range a.Deprecated {
		prefixes = append(prefixes, PrefixOption{p, true, true, lifetime, 0})
	}
	for _, p := range a.Routes {
		routes = append(routes, RouteOption{Prefix: p, Lifetime: lifetime})
	}
	for _, option := range prefixes {
		message = append(message, option.encode()...)
	}
	for _, option := range routes {
		message = append(message, option.encode()...)
	}
	return message
}

func (o PrefixOption) encode() []byte {
	const kind, onLink, autonomous = 3, 0x80, 0x40
	header := []byte{kind, 4, byte(o.Prefix.Bits()), 15: 0}
	if o.IsOnLink {
		header[3] |= onLink
	}
	if o.IsAutonomous {
		header[3] |= autonomous
	}
	binary.BigEndian.PutUint32(header[4:], o.Valid)
	binary.BigEndian.PutUint32(header[8:], o.Preferred)
	return append(header, o.Prefix.Addr().AsSlice()...)
}

func (o RouteOption) encode() []byte {
	const kind = 24
	header := []byte{kind, 3, byte(o.Prefix.Bits()), preferenceBits(o.Preference)}
	return append(binary.BigEndian.AppendUint32(header, o.Lifetime), o.Prefix.Addr().AsSlice()...)
}

// preferenceBits returns a signed number of two bits in its place among the flags (RFC 4191, 2.1).
func preferenceBits(preference int) byte { return byte(preference&3) << 3 }

// AdvertiseRouter sends an [Advertisement] with these prefixes.
func AdvertiseRouter(tb testing.TB, netns, link string, from netip.Addr, prefixes ...netip.Prefix) {
	tb.Helper()
	Advertisement{Prefixes: prefixes}.Send(tb, netns, link, from)
}

// Send sends it once from a link-local address of a link. It sends nothing while the link is not ready, so the caller
// repeats it.
func (a Advertisement) Send(tb testing.TB, netns, link string, from netip.Addr) {
	tb.Helper()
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
		return none, unix.Sendto(fd, a.message(), 0, on(netip.IPv6LinkLocalAllNodes()))
	})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENETUNREACH) {
		tb.Errorf("advertise a router on %s: %v", link, err)
	}
}
