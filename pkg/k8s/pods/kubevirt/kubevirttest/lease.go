// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package kubevirttest

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Lease is the launcher's DHCP answer to its guest.
type Lease struct {
	Address netip.Prefix
	// Router is empty if the answer has none.
	Router string
	// Routes are the classless routes, in the syntax of ip-route(8). They have no metrics.
	Routes []string
}

// Discover prints the routes that virt-handler reads before it bridges the link: those of the main table.
func (b Binding) Discover() string { return fmt.Sprintf("ip -4 route show table main dev %s\n", b) }

// Answer returns the lease for the link's address and the output of [Binding.Discover]. The router is the next hop of
// the first route. Other than a default route, a route that covers the address is left out.
func Answer(address, discovered string) (Lease, error) {
	lease := Lease{Address: netip.MustParsePrefix(address)}
	discovered = strings.TrimSpace(discovered)
	if discovered == "" {
		return lease, errors.New("the link has an address but no route")
	}
	for i, line := range strings.Split(discovered, "\n") {
		words := strings.Fields(line)
		route := words[0]
		if via := slices.Index(words, "via"); via >= 0 {
			route += " via " + words[via+1]
			if i == 0 {
				lease.Router = words[via+1]
			}
		}
		if to, _ := netip.ParsePrefix(words[0]); !to.Contains(lease.Address.Addr()) {
			lease.Routes = append(lease.Routes, route)
		}
	}
	return lease, nil
}

// Apply adds the lease's routes in a running guest. Classless routes replace the router (RFC 3442).
func (l Lease) Apply() (script string) {
	routes := l.Routes
	if len(routes) == 0 && l.Router != "" {
		routes = []string{"default via " + l.Router}
	}
	for _, route := range routes {
		script += "ip route replace " + route + " dev eth0\n"
	}
	return script
}
