// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package hostnet

import (
	"log/slog"
	"net/netip"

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
