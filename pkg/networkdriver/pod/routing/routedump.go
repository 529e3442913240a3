// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// routeFilter selects the unicast routes of one family. A table, link or protocol of 0 matches all.
type routeFilter struct {
	family, table, link int
	protocol            uint8
	// kind selects another type than unicast, such as RTN_BLACKHOLE.
	kind uint8
	// limit is the number of routes after which the others are skipped. A pod can add any number.
	limit int
}

// maxListedRoutes is more than a network, a claim and a lease together can give a link.
const maxListedRoutes = 512

// dialStrict opens a socket on which the kernel applies the filters of a dump.
func (rt *Router) dialStrict(ns *netnamespace.Namespace) (*rtlink.Conn, error) {
	conn, err := rtlink.Dial(rt.log, ns)
	if err != nil {
		return nil, err
	}
	if err := conn.CheckStrictly(); err != nil {
		conn.Close()
		return nil, fmt.Errorf("turn on strict netlink checks in %s: %w", ns.Path, err)
	}
	return conn, nil
}

// routeLister lists the routes of one network namespace. The caller must close it.
type routeLister struct {
	dial func() (*rtlink.Conn, error)
	conn *rtlink.Conn
}

func (rt *Router) routesOf(ns *netnamespace.Namespace) *routeLister {
	return &routeLister{dial: func() (*rtlink.Conn, error) { return rt.dialStrict(ns) }}
}

func (l *routeLister) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// list returns the selected routes. A multipath route has no LinkIndex.
func (l *routeLister) list(f routeFilter) ([]netlink.Route, error) {
	return dumpRoutes(l, f, decodeRoute)
}

// dumpRoutes lets the kernel filter the routes. The netlink library would decode all of them, and a router's pod can
// have a million.
func dumpRoutes[T any](l *routeLister, f routeFilter, decode func(msg []byte) (T, error)) (routes []T, err error) {
	if l.conn == nil {
		l.conn, err = l.dial()
		if err != nil {
			return nil, err
		}
	}
	header := &nl.RtMsg{RtMsg: unix.RtMsg{Family: uint8(f.family), Protocol: f.protocol, Type: cmp.Or(f.kind, unix.RTN_UNICAST)}}
	request := []nl.NetlinkRequestData{header, nl.NewRtAttr(unix.RTA_TABLE, nl.Uint32Attr(uint32(f.table)))}
	if f.link != 0 {
		request = append(request, nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(f.link))))
	}
	_, err = rtlink.Dump(l.conn, unix.RTM_GETROUTE, unix.RTM_NEWROUTE, func(msg []byte) ([]struct{}, error) {
		if len(routes) == f.limit {
			l.close() // Nothing else ends a dump early.
			return nil, errEnough
		}
		route, err := decode(msg)
		routes = append(routes, route)
		return nil, err
	}, request...)
	if err != nil && !isAny(err, errEnough, unix.ENOENT, unix.ENODEV) { // a missing table or link has no routes
		return nil, fmt.Errorf("list the routes of table %d: %w", f.table, err)
	}
	return routes, nil
}

// hasRejectRoute reports whether the main table has a blackhole, unreachable or prohibit route.
func (l *routeLister) hasRejectRoute() (bool, error) {
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		for _, kind := range []uint8{unix.RTN_BLACKHOLE, unix.RTN_UNREACHABLE, unix.RTN_PROHIBIT} {
			found, err := l.list(routeFilter{family: family, table: unix.RT_TABLE_MAIN, kind: kind, limit: 1})
			if err != nil || len(found) > 0 {
				return err == nil, err
			}
		}
	}
	return false, nil
}

var errEnough = errors.New("the limit of the dump is reached")

// decodeRoute keeps what a copy of the route needs, such as the MTU of an overlay.
func decodeRoute(msg []byte) (netlink.Route, error) {
	header := nl.DeserializeRtMsg(msg)
	size := net.IPv4len
	if header.Family == unix.AF_INET6 {
		size = net.IPv6len
	}
	r := netlink.Route{
		Family: int(header.Family), Scope: netlink.Scope(header.Scope), Flags: int(header.Flags & unix.RTNH_F_ONLINK),
		Dst: &net.IPNet{IP: make(net.IP, size), Mask: net.CIDRMask(int(header.Dst_len), 8*size)},
	}
	number := func(value []byte) int { return int(nl.NativeEndian().Uint32(value)) }
	attributes, err := rtlink.Attributes(msg[unix.SizeofRtMsg:])
	for _, a := range attributes {
		switch a.Attr.Type {
		case unix.RTA_DST:
			r.Dst.IP = a.Value
		case unix.RTA_GATEWAY:
			r.Gw = a.Value
		case unix.RTA_VIA:
			r.Via = &netlink.Via{}
			err = errors.Join(err, r.Via.Decode(a.Value))
		case unix.RTA_PREFSRC:
			r.Src = a.Value
		case unix.RTA_OIF:
			r.LinkIndex = number(a.Value)
		case unix.RTA_PRIORITY:
			r.Priority = number(a.Value)
		case unix.RTA_TABLE:
			r.Table = number(a.Value)
		case unix.RTA_METRICS:
			metrics, metricsErr := rtlink.Attributes(a.Value)
			err = errors.Join(err, metricsErr)
			for _, metric := range metrics {
				switch metric.Attr.Type {
				case unix.RTAX_MTU:
					r.MTU = number(metric.Value)
				case unix.RTAX_ADVMSS:
					r.AdvMSS = number(metric.Value)
				}
			}
		}
	}
	return r, err
}

func destination(r netlink.Route) netip.Prefix {
	prefix, _ := netipx.FromStdIPNet(r.Dst)
	return prefix
}
