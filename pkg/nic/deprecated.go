// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// HomecomingTimeout is the former name of [HostReturnTimeout].
//
// Deprecated: Use [HostReturnTimeout].
const HomecomingTimeout = HostReturnTimeout

// StandIn is the former name of [TempNamePattern].
//
// Deprecated: Use [TempNamePattern].
const StandIn = TempNamePattern

// IsStandIn is the former name of [IsTempName].
//
// Deprecated: Use [IsTempName].
func IsStandIn(name string) bool { return IsTempName(name) }

// MatchesAtHome is the former name of [Identity.MatchesInKnownNamespace].
//
// Deprecated: Use [Identity.MatchesInKnownNamespace].
func (id Identity) MatchesAtHome(link netlink.Link) bool { return id.MatchesInKnownNamespace(link) }

// BringHome is the former name of [Place.MoveToHost].
//
// Deprecated: Use [Place.MoveToHost].
func (p *Place) BringHome(from *Place, link netlink.Link, id Identity, want State) (netlink.Link, error) {
	return p.MoveToHost(from, link, id, want)
}

// PutBack is the former name of [Place.RestoreSettings].
//
// Deprecated: Use [Place.RestoreSettings].
func (p *Place) PutBack(link netlink.Link, want Settings) error { return p.RestoreSettings(link, want) }

// Note is the former name of [Speeds.Observe].
//
// Deprecated: Use [Speeds.Observe].
func (s *Speeds) Note(key string, mbit int) int { return s.Observe(key, mbit) }

// RestoreAddresses adds the addresses that a link lacks, with their lifetimes reduced by the elapsed seconds. It
// continues after a failure, and it removes no address.
//
// Deprecated: It covers only a part of a link's configuration, and the driver does not use it.
func (p *Place) RestoreAddresses(index int, want []Address, elapsed uint32) error {
	have, err := p.Addresses(index)
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range inOrderOfAdding(want) {
		if a.Temporary || slices.ContainsFunc(have, a.Same) {
			continue
		}
		out, alive := a.ToKernel(elapsed)
		if !alive {
			continue
		}
		// EEXIST is expected: a link that has just come up may have generated its link-local address since it was read.
		if err := p.AddAddr(index, &out); err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, fmt.Errorf("add address %s/%d: %w", a.Local, a.PrefixLen, err))
		}
	}
	return errors.Join(errs...)
}

// inOrderOfAdding returns the order in which to add addresses so that the kernel lists them in the given order. The
// kernel lists IPv4 addresses oldest first, and the oldest is its subnet's primary address. It lists IPv6 addresses
// newest first.
func inOrderOfAdding(addrs []Address) []Address {
	var four, six []Address
	for _, a := range addrs {
		if a.Local.Is4() {
			four = append(four, a)
		} else {
			six = append(six, a)
		}
	}
	slices.Reverse(six)
	return append(four, six...)
}

// ForRestore returns the addresses with duplicate address detection disabled for those that are a route's source, so
// that the routes can be added at once. The kernel refuses an IPv6 source address until the detection has finished,
// which needs a carrier and takes a second.
//
// Deprecated: It covers only a part of a link's configuration, and the driver does not use it.
func (a Addressing) ForRestore() []Address {
	addrs := slices.Clone(a.Addresses)
	for i, addr := range addrs {
		if addr.Local.Is6() && slices.ContainsFunc(a.Routes, func(r Route) bool { return r.Src == addr.Local }) {
			addrs[i].Flags |= unix.IFA_F_NODAD
		}
	}
	return addrs
}

// SharedRoutes maps a link's index to the destination of a multipath route through that link that nobody would add
// again. The kernel deletes such an IPv4 route entirely when one of its links leaves.
//
// Deprecated: It covers only a part of a link's configuration, and the driver does not use it.
func (p *Place) SharedRoutes() (map[int]netip.Prefix, error) {
	found, err := p.keptRoutes()
	shared := map[int]netip.Prefix{}
	for _, r := range found {
		for _, hop := range r.MultiPath {
			shared[hop.LinkIndex] = routeOf(r).To
		}
	}
	return shared, err
}

// RestoreRoutes is like [Place.AddOwnRoutes] for a link that had the routes in this namespace before. It appends an
// IPv4 route after other links' routes to the same destination, which the NICs of one fabric usually have. It does not
// append an IPv6 route, because the kernel would merge the routes into one multipath route.
//
// Deprecated: It covers only a part of a link's configuration, and the driver does not use it.
func (p *Place) RestoreRoutes(index int, routes []Route) error {
	have, err := p.OwnRoutes(index)
	if err != nil {
		return err
	}
	// Skip routes that the node's tools have added again. They may differ in an attribute that is not recorded, and
	// would then exist twice.
	routes = slices.DeleteFunc(slices.Clone(routes), func(r Route) bool {
		return slices.ContainsFunc(have, func(o Route) bool {
			return o.To == r.To && o.Table == r.Table && o.Via == r.Via && o.Metric == r.Metric
		})
	})
	return p.addRoutes(index, routes, func(r *netlink.Route) error {
		if r.Dst.IP.To4() != nil {
			return p.AppendRoute(r)
		}
		return p.AddRoute(r)
	})
}
