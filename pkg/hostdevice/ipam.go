// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// ipamConfig is a configuration of the static IPAM plugin.
type ipamConfig struct {
	Type      string         `json:"type"`
	Addresses []ipamAddress  `json:"addresses,omitempty"`
	Routes    []*types.Route `json:"routes,omitempty"`
}

type ipamAddress struct {
	Address netip.Prefix `json:"address"`
}

// staticConfig returns the static IPAM configuration for the addresses and routes, or nil if there are none.
func staticConfig(addrs []nic.Address, routes []policyroute.Route) *ipamConfig {
	c := &ipamConfig{Type: staticIPAM}
	seen := map[string]bool{}
	add := func(route *types.Route) {
		// Two addresses in one subnet yield the same route. The kernel refuses a duplicate route, which would fail the
		// ADD, so list the route once. sbr copies it into the table of each address.
		if key := fmt.Sprint(route.Dst.String(), route.GW); !seen[key] {
			seen[key] = true
			c.Routes = append(c.Routes, route)
		}
	}
	for _, a := range addrs {
		prefix, onLink := inPod(a)
		c.Addresses = append(c.Addresses, ipamAddress{Address: prefix})
		if onLink.IsValid() {
			// The directly connected route must come before the routes whose next hop depends on it.
			scope := int(unix.RT_SCOPE_LINK)
			add(&types.Route{Dst: ipNet(onLink), Scope: &scope})
		}
	}
	for _, r := range routes {
		add(&types.Route{Dst: ipNet(r.Dst), GW: r.NextHop.AsSlice()})
	}
	if len(c.Addresses) == 0 && len(c.Routes) == 0 {
		return nil
	}
	return c
}

// inPod converts an address to a form that static IPAM can express, which has no peer. If the peer's subnet does not
// contain the address, onLink is that subnet, which needs a route of its own.
func inPod(a nic.Address) (prefix, onLink netip.Prefix) {
	own := netip.PrefixFrom(a.Local, a.PrefixLen)
	if !a.Peer.IsValid() {
		return own, netip.Prefix{}
	}
	onLink = netip.PrefixFrom(a.Peer, a.PrefixLen).Masked()
	if onLink.Contains(a.Local) {
		return own, netip.Prefix{}
	}
	host := a.Local.BitLen()
	if pair := netip.PrefixFrom(a.Local, host-1); a.PrefixLen == host && pair.Masked().Contains(a.Peer) {
		return pair, netip.Prefix{}
	}
	if a.PrefixLen == host-1 {
		own = netip.PrefixFrom(a.Local, host) // the other end of the link is the peer, not the other address of the /31
	}
	return own, onLink
}

// viaDistantPeers returns the routes whose next hop is outside the prefix that their address has in the pod, as with
// "10.1.2.5 peer 10.1.2.9/31".
func viaDistantPeers(addrs []nic.Address, routes []policyroute.Route) (distant []policyroute.Route) {
	for _, r := range routes {
		if slices.ContainsFunc(addrs, func(a nic.Address) bool {
			prefix, _ := inPod(a)
			return a.Local == r.From && !prefix.Contains(r.NextHop)
		}) {
			distant = append(distant, r)
		}
	}
	return distant
}

// setSources gives routes in the pod their address as the preferred source, which static IPAM cannot express. sbr moves
// a route into an address's table only if the address's prefix contains its next hop or its source, and deletes the
// rest.
func setSources(pod *nic.Place, ifName string, routes []policyroute.Route) error {
	if len(routes) == 0 {
		return nil
	}
	link, err := pod.RequireName(ifName)
	if err != nil {
		return err
	}
	kernelRoute := func(r policyroute.Route, source net.IP) *netlink.Route {
		return &netlink.Route{LinkIndex: link.Attrs().Index, Dst: new(ipNet(r.Dst)), Gw: r.NextHop.AsSlice(), Src: source}
	}
	// All deletions come first, because two addresses can share a route, and a deletion matches any source.
	for _, r := range routes {
		if err := pod.DeleteRoute(kernelRoute(r, nil)); err != nil {
			return fmt.Errorf("delete the route %s without a source: %w", r, err)
		}
	}
	for _, r := range routes {
		if err := pod.PrependRoute(kernelRoute(r, r.From.AsSlice())); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add the route %s with the source %s: %w", r, r.From, err)
		}
	}
	return nil
}

func ipNet(p netip.Prefix) net.IPNet {
	return net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
