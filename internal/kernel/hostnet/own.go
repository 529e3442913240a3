// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package hostnet

import (
	"log/slog"
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/rtlink"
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

// InterfaceAddresses returns a function that reads the addresses of one interface, with their prefix lengths.
func InterfaceAddresses(log *slog.Logger) func(name string) ([]netip.Prefix, error) {
	return func(name string) (addrs []netip.Prefix, err error) {
		conn, err := rtlink.DialPath(log, "")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		link, err := conn.ByName(name)
		if link == nil || err != nil {
			return nil, err
		}
		found, err := conn.Addrs(link.Attrs().Index)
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
}
