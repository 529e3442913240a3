// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Positions in struct rtmsg.
const (
	routeDstLen   = 1
	routeSrcLen   = 2
	routeTOS      = 3
	routeTable    = 4
	routeProtocol = 5
	routeScope    = 6
	routeType     = 7
	routeFlags    = 8
)

const (
	// expiresOffset is the position of the remaining lifetime in struct rta_cacheinfo, and ticksPerSecond is its unit.
	expiresOffset, ticksPerSecond = 8, 100
	// viaOffset is the position of the address in struct rtvia.
	viaOffset = 2
)

// route is an RTM_NEWROUTE message.
type route struct {
	message
	// Leads is true for an IPv4 route that the kernel preferred to other routes with the same [routeKey].
	Leads bool `json:"leads,omitempty"`
	// IsBranch is true if the route stands for the link's part of a multipath route, or of a route with a nexthop object.
	// Only a pod gets it in this form.
	IsBranch bool `json:"isBranch,omitempty"`
}

// routeKey is equal for routes that compete for the same packets. The kernel uses the first of those routes.
type routeKey struct {
	to, from      netip.Prefix
	table, metric uint32
	tos           uint8
}

func (r route) key() routeKey {
	from := netip.PrefixFrom(r.ip(unix.RTA_SRC), int(r.Header[routeSrcLen]))
	return routeKey{r.to(), from, r.table(), r.number(unix.RTA_PRIORITY), r.Header[routeTOS]}
}

func (r route) to() netip.Prefix {
	switch {
	case r.has(unix.RTA_DST):
		return netip.PrefixFrom(r.ip(unix.RTA_DST), int(r.Header[routeDstLen]))
	case r.family() == unix.AF_INET:
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
}

// gateway returns the next hop of either address family, or the zero value.
func (r route) gateway() netip.Addr {
	if via := r.Attrs[unix.RTA_VIA]; len(via) > viaOffset {
		ip, _ := netip.AddrFromSlice(via[viaOffset:])
		return ip
	}
	return r.ip(unix.RTA_GATEWAY)
}

func (r route) index() int     { return int(r.number(unix.RTA_OIF)) }
func (r route) table() uint32  { return r.number(unix.RTA_TABLE) }
func (r route) byKernel() bool { return r.Header[routeProtocol] == unix.RTPROT_KERNEL }

func (r route) inTable(table uint32) route {
	r.message = r.clone()
	r.Header[routeTable] = unix.RT_TABLE_UNSPEC
	r.setNumber(unix.RTA_TABLE, table)
	return r
}

// isAutomatic reports whether the kernel always adds the route by itself: one for a local, broadcast, multicast or
// IPv6 link-local destination.
func (r route) isAutomatic() bool {
	to := r.to().Addr()
	return r.byKernel() && (r.table() == unix.RT_TABLE_LOCAL ||
		(r.table() == unix.RT_TABLE_MAIN && to.Is6() && to.IsLinkLocalUnicast()))
}

// equal compares two routes apart from their links and lifetimes.
func (r route) equal(other route) bool {
	plain := func(r route) []byte {
		r = r.inTable(r.table())
		delete(r.Attrs, unix.RTA_OIF)
		delete(r.Attrs, unix.RTA_EXPIRES)
		return r.Serialize()
	}
	return r.key() == other.key() && bytes.Equal(plain(r), plain(other))
}

func (r route) String() string {
	return nic.Route{To: r.to(), Via: r.gateway(), Table: int(r.table())}.String()
}

// dumpRoutes returns the routes of all families and tables that are neither learned nor automatic, in the form of a
// request that adds them.
func dumpRoutes(conn *rtlink.Conn) ([]route, error) {
	found, err := dump(conn, unix.RTM_GETROUTE, newMessage(unix.SizeofRtMsg), func(header []byte) bool {
		return !isLearned(header[routeProtocol]) &&
			binary.NativeEndian.Uint32(header[routeFlags:])&unix.RTM_F_CLONED == 0
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	var routes []route
	for _, m := range found {
		r := route{message: m}
		if r.isAutomatic() {
			continue
		}
		// The other flags report a state, and the kernel refuses some of them in a request.
		flags := r.Header[routeFlags:]
		binary.NativeEndian.PutUint32(flags, binary.NativeEndian.Uint32(flags)&unix.RTNH_F_ONLINK)
		if info := r.Attrs[unix.RTA_CACHEINFO]; len(info) >= expiresOffset+4 {
			if ticks := int32(binary.NativeEndian.Uint32(info[expiresOffset:])); ticks != 0 {
				r.setNumber(unix.RTA_EXPIRES, uint32(max(ticks, 0)/ticksPerSecond))
			}
		}
		delete(r.Attrs, unix.RTA_CACHEINFO)
		routes = append(routes, r)
	}
	return routes, nil
}

// byKey groups the IP routes by their key, in the kernel's order.
func byKey(routes []route) map[routeKey][]route {
	groups := map[routeKey][]route{}
	for _, r := range routes {
		if isIP(r.family()) {
			groups[r.key()] = append(groups[r.key()], r)
		}
	}
	return groups
}

func routeFrom(from nic.Route) route {
	r := route{message: newMessage(unix.SizeofRtMsg)}
	r.Header[0] = familyOf(from.To.Addr())
	r.Header[routeDstLen] = uint8(from.To.Bits())
	r.Header[routeProtocol] = uint8(from.Protocol)
	r.Header[routeScope] = uint8(from.Scope)
	r.Header[routeType] = unix.RTN_UNICAST
	if from.OnLink {
		r.setOnLink()
	}
	r.setIP(unix.RTA_DST, from.To.Addr())
	r.setIP(unix.RTA_GATEWAY, from.Via)
	r.setIP(unix.RTA_PREFSRC, from.Src)
	r.setNumber(unix.RTA_TABLE, uint32(from.Table))
	r.setNumber(unix.RTA_PRIORITY, uint32(from.Metric))
	if from.MTU > 0 {
		r.Attrs[unix.RTA_METRICS] = nl.NewRtAttr(unix.RTAX_MTU, nl.Uint32Attr(uint32(from.MTU))).Serialize()
	}
	return r
}

func (r route) setOnLink() { binary.NativeEndian.PutUint32(r.Header[routeFlags:], unix.RTNH_F_ONLINK) }

// AddRoutes adds the routes that a link lacks. The link must be up and have its addresses. The kernel adds routes by
// itself along with the addresses. AddRoutes deletes those that the link did not have before, because administrators
// replace such routes to give them options. AddRoutes continues after a failure. The error wraps [nic.ErrRouteExists]
// if another route is in the way.
func (c *Config) AddRoutes(conn *rtlink.Conn, index int) error {
	all, err := dumpRoutes(conn)
	if err != nil {
		return err
	}
	t := routeTables{conn: conn, config: c, index: index, want: byKey(c.Routes)}
	var errs []error
	var kept, deleted []route
	for _, r := range all {
		switch {
		case !t.isUnwanted(r):
			kept = append(kept, r)
		case len(t.want[r.key()]) > 0:
			errs = append(errs, t.delete(r))
		default:
			deleted = append(deleted, r)
		}
	}
	t.have = byKey(kept)
	// A next hop must be reachable when its route is added, so directly connected routes are added first and deleted
	// last.
	for _, direct := range []bool{true, false} {
		for _, r := range c.Routes {
			if r.gateway().IsValid() == direct || (r.IsBranch && !c.inPod) {
				continue
			}
			if err := t.add(r); err != nil {
				errs = append(errs, fmt.Errorf("add route %s: %w", r, err))
			}
		}
	}
	for _, r := range deleted {
		errs = append(errs, t.delete(r))
	}
	return errors.Join(errs...)
}

// routeTables is the state of one call of [Config.AddRoutes].
type routeTables struct {
	conn   *rtlink.Conn
	config *Config
	index  int
	// want holds the recorded routes, and have holds the routes of all links in the namespace.
	want, have map[routeKey][]route
}

func (t routeTables) isRecorded(r route) bool { return slices.ContainsFunc(t.want[r.key()], r.equal) }

// isUnwanted reports whether the kernel has added the route for one of the addresses although the link did not have
// that route before.
func (t routeTables) isUnwanted(r route) bool {
	return t.config.HasPrefixRoutes && r.index() == t.index && r.byKernel() && r.table() == unix.RT_TABLE_MAIN &&
		!t.isRecorded(r) && slices.ContainsFunc(t.config.Addresses, func(a address) bool { return a.subnet() == r.to() })
}

func (t routeTables) delete(r route) error {
	if err := t.conn.Request(unix.RTM_DELROUTE, 0, r); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("delete route %s: %w", r, err)
	}
	return nil
}

func (t routeTables) add(r route) error {
	r.message = r.clone()
	r.setNumber(unix.RTA_OIF, uint32(t.index))
	if r.has(unix.RTA_EXPIRES) {
		age := t.config.age()
		if r.number(unix.RTA_EXPIRES) <= age {
			return nil
		}
		r.setNumber(unix.RTA_EXPIRES, r.number(unix.RTA_EXPIRES)-age)
	}
	if t.config.hasExpired(r.ip(unix.RTA_PREFSRC)) {
		return nil
	}
	rivals := t.have[r.key()]
	// The node's tools may have added the route again with other options. Keep that version of the route.
	i := slices.IndexFunc(rivals, func(o route) bool {
		return o.index() == t.index && o.gateway() == r.gateway() && (o.equal(r) || !t.isRecorded(o))
	})
	switch {
	case i > 0 && r.Leads && rivals[i].equal(r): // the kernel has added the route, but behind other links' routes
		if err := t.delete(rivals[i]); err != nil {
			return err
		}
	case i >= 0:
		return nil
	case !r.IsBranch && slices.ContainsFunc(rivals, func(o route) bool { return t.conflict(r, o) }):
		return errRouteExists(r)
	}
	t.have[r.key()] = append(rivals, r)
	return t.create(r, len(rivals) == 0 && !r.IsBranch)
}

// conflict reports whether a route cannot be added beside another one with the same key.
func (t routeTables) conflict(r, other route) bool {
	hasGateway := other.gateway().IsValid() || other.has(unix.RTA_MULTIPATH)
	if r.family() == unix.AF_INET6 && r.gateway().IsValid() && hasGateway {
		return true // the kernel would merge them into one multipath route
	}
	return t.config.inPod && other.index() != t.index && !r.byKernel()
}

// create adds a route. alone means that no route with its key is known, though there may be a learned route.
func (t routeTables) create(r route, alone bool) error {
	flags := uint16(unix.NLM_F_CREATE)
	exclusive := alone && r.family() == unix.AF_INET6 && r.gateway().IsValid()
	switch {
	case exclusive:
		flags |= unix.NLM_F_EXCL
	case !r.Leads:
		flags |= unix.NLM_F_APPEND
	}
	err := t.conn.Request(unix.RTM_NEWROUTE, flags, r)
	if r.gateway().IsValid() && (errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH)) {
		r.setOnLink() // the route that made the next hop reachable was a learned one, or has been deleted
		err = t.conn.Request(unix.RTM_NEWROUTE, flags, r)
	}
	switch {
	case !errors.Is(err, unix.EEXIST):
		return err
	case exclusive:
		return errRouteExists(r)
	}
	return nil
}

func errRouteExists(r route) error {
	return fmt.Errorf("another route to %s %w", r.to(), nic.ErrRouteExists)
}
