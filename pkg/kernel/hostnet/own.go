// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"log/slog"
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// OwnAddresses returns a function that reads the addresses of all interfaces in the process's network namespace.
func OwnAddresses(log *slog.Logger) func() ([]netip.Addr, error) {
	return func() ([]netip.Addr, error) {
		conn, err := rtlink.DialPath(log, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		found, err := Kernel{Conn: conn}.Addresses()
		addrs := make([]netip.Addr, len(found))
		for i, a := range found {
			addrs[i] = a.Addr
		}
		return addrs, err
	}
}

// OwnPrefixes is [OwnAddresses] with prefix lengths.
func OwnPrefixes(log *slog.Logger) func() ([]netip.Prefix, error) {
	return func() ([]netip.Prefix, error) {
		conn, err := rtlink.DialPath(log, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return prefixesOf(conn, 0)
	}
}

// InterfaceAddresses returns a function that reads the addresses of one interface, with their prefix lengths.
func InterfaceAddresses(log *slog.Logger) func(name string) ([]netip.Prefix, error) {
	return func(name string) ([]netip.Prefix, error) {
		conn, err := rtlink.DialPath(log, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		link, err := conn.ByName(name)
		if link == nil || err != nil {
			return nil, err
		}
		return prefixesOf(conn, link.Attrs().Index)
	}
}

// prefixesOf returns the addresses of a link, or of all links if the index is 0.
func prefixesOf(conn *rtlink.Conn, index int) (addrs []netip.Prefix, _ error) {
	found, err := conn.Addrs(index)
	for _, a := range found {
		if a.IPNet == nil {
			continue
		}
		if addr, ok := netipx.FromStdIPNet(a.IPNet); ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs, err
}
