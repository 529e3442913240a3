// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package hostnet forwards to internal/kernel/hostnet.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package hostnet

import (
	"net/netip"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
)

type (
	Link         = hostnet.Link
	Address      = hostnet.Address
	DefaultRoute = hostnet.DefaultRoute
	Source       = hostnet.Source
	View         = hostnet.View
	Kernel       = hostnet.Kernel
)

func Scan(src Source, nodeIPs []netip.Addr) (*View, error) {
	return hostnet.Scan(src, nodeIPs)
}
