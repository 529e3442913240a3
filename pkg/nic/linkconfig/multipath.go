// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Positions in struct rtnexthop.
const hopFlags, hopWeight = 2, 3

// hopAttrs are the attributes that a multipath route has for each hop, and an ordinary route has once.
var hopAttrs = []uint16{unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_FLOW, unix.RTA_ENCAP, unix.RTA_ENCAP_TYPE}

// hops returns the route's next hops as struct rtnexthop, even if it has only one.
func (r route) hops() (hops []message) {
	for rest := r.Attrs[unix.RTA_MULTIPATH]; len(rest) >= sizeofHop; {
		size := min(max(int(binary.NativeEndian.Uint16(rest)), sizeofHop), len(rest))
		h := message{Header: bytes.Clone(rest[:sizeofHop]), Attrs: maps.Collect(rtlink.Walk(rest[sizeofHop:size]))}
		h.Header[hopFlags] &= unix.RTNH_F_ONLINK // the other flags report a state
		hops = append(hops, h)
		rest = rest[size:]
	}
	if hops != nil {
		return hops
	}
	only := newMessage(sizeofHop).onLink(r.index())
	only.Header[hopFlags] = uint8(binary.NativeEndian.Uint32(r.Header[routeFlags:]))
	only.Attrs = r.only(hopAttrs...).Attrs
	return []message{only}
}

func (r route) uses(index int) bool {
	if !r.has(unix.RTA_MULTIPATH) {
		return r.index() == index
	}
	return slices.ContainsFunc(r.hops(), func(h message) bool { return indexIn(h.Header) == index })
}

func (r route) withoutHops() route {
	r.message = r.clone()
	clear(r.Header[routeFlags:])
	maps.DeleteFunc(r.Attrs, func(attr uint16, _ []byte) bool {
		return attr == unix.RTA_OIF || attr == unix.RTA_MULTIPATH || slices.Contains(hopAttrs, attr)
	})
	return r
}

// branches returns an ordinary route for each of the route's hops on the link.
func (r route) branches(index int) (branches []route) {
	for _, h := range r.hops() {
		if indexIn(h.Header) != index {
			continue
		}
		branch := route{message: r.withoutHops().message, IsBranch: true}
		delete(branch.Attrs, rtaNexthopID)
		maps.Copy(branch.Attrs, h.Attrs)
		if h.Header[hopFlags] != 0 {
			branch.setOnLink()
		}
		branches = append(branches, branch)
	}
	return branches
}

// routing is a snapshot of a namespace's routes and nexthop objects, taken to read or change those of one link.
type routing struct {
	conn     *rtlink.Conn
	index    int
	links    map[int]*netlink.LinkAttrs
	routes   []route
	byKey    map[routeKey][]route
	nexthops nexthops
}

func readRouting(conn *rtlink.Conn, index int) (routing, error) {
	links, err := conn.List()
	if err != nil {
		return routing{}, err
	}
	return newRouting(conn, links, index)
}

func newRouting(conn *rtlink.Conn, links []netlink.Link, index int) (routing, error) {
	t := routing{conn: conn, index: index, links: map[int]*netlink.LinkAttrs{}}
	for _, link := range links {
		t.links[link.Attrs().Index] = link.Attrs()
	}
	var errs [2]error
	t.routes, errs[0] = dumpRoutes(conn)
	t.nexthops, errs[1] = dumpNexthops(conn)
	t.byKey = byKey(t.routes)
	return t, errors.Join(errs[:]...)
}

// isDown reports whether the hop's link is down. The kernel keeps such a hop, but refuses it in a request.
func (t routing) isDown(h message) bool {
	link := t.links[indexIn(h.Header)]
	return link == nil || link.RawFlags&unix.IFF_UP == 0
}

func (t routing) hopSetOf(r route) hopSet {
	k := r.key()
	s := hopSet{message: r.withoutHops().message, ID: fmt.Sprint(k.to, k.from, k.table, k.metric, k.tos)}
	for _, h := range r.hops() {
		if link := t.links[indexIn(h.Header)]; link != nil {
			s.Hops = append(s.Hops, hop{h, link.Name + " " + route{message: h}.gateway().String(), link.Index == t.index})
		}
	}
	return s
}

// record adds the link's routes and nexthop objects to a record.
func (t routing) record(to *record, absent absentHops) {
	t.recordNexthops(to, absent)
	for _, r := range t.routes {
		if !isIP(r.family()) || !r.uses(t.index) {
			continue
		}
		if r.has(rtaNexthopID) {
			to.NexthopRoutes = append(to.NexthopRoutes, r.withoutHops())
			to.Routes = append(to.Routes, r.branches(t.index)...)
		} else if s := absent.complete(t.hopSetOf(r)); len(s.Hops) > 1 {
			to.Multipath = append(to.Multipath, s)
			to.Routes = append(to.Routes, r.branches(t.index)...)
		} else {
			group := t.byKey[r.key()]
			r.Leads = r.family() == unix.AF_INET && len(group) > 1 && group[0].index() == t.index && group[0].equal(r)
			to.Routes = append(to.Routes, r)
		}
	}
}

// currentState returns what the kernel has of a recorded multipath route. The result has no hops if the route is gone.
func (t routing) currentState(recorded hopSet) (hopSet, error) {
	r := route{message: recorded.message}
	rivals := t.byKey[r.key()]
	if len(rivals) == 0 {
		return hopSet{message: recorded.message, ID: recorded.ID}, nil
	}
	// A request can replace only the first route with a key.
	if now := t.hopSetOf(rivals[0]); now.isRelated(recorded) && !now.has(rtaNexthopID) {
		return now, nil
	}
	return hopSet{}, errRouteExists(r)
}

// removeHops takes the link out of a multipath route. The kernel would otherwise delete the whole IPv4 route when the
// link leaves (fib_sync_down_dev).
func (t routing) removeHops(recorded hopSet) error {
	now, err := t.currentState(recorded)
	if err != nil || !slices.ContainsFunc(now.Hops, isOwn) {
		return err
	}
	var others []hop
	for _, h := range now.Hops {
		if !h.Own && !t.isDown(h.message) {
			others = append(others, h)
		}
	}
	if len(others) == 0 {
		return t.send(unix.RTM_DELROUTE, 0, now)
	}
	now.Hops = others
	return t.send(unix.RTM_NEWROUTE, unix.NLM_F_REPLACE, now)
}

// addHops returns the link to a multipath route, and creates the route if all other links are in pods.
func (t routing) addHops(recorded hopSet) error {
	now, err := t.currentState(recorded)
	if err != nil || slices.ContainsFunc(now.Hops, isOwn) {
		return err
	}
	flags := uint16(unix.NLM_F_REPLACE)
	if len(now.Hops) == 0 {
		flags = unix.NLM_F_CREATE | unix.NLM_F_EXCL
	}
	now = now.with(recorded.Hops, isOwn)
	now.Hops = slices.DeleteFunc(now.Hops, func(h hop) bool { return !h.Own && t.isDown(h.message) })
	return t.send(unix.RTM_NEWROUTE, flags, now)
}

func (t routing) send(request, flags uint16, s hopSet) error {
	r := route{message: s.clone()}
	for _, h := range s.Hops {
		if h.Own {
			h.message = h.onLink(t.index)
		}
		data := h.Serialize()
		binary.NativeEndian.PutUint16(data, uint16(len(data)))
		r.Attrs[unix.RTA_MULTIPATH] = append(r.Attrs[unix.RTA_MULTIPATH], data...)
	}
	if err := t.conn.Request(request, flags, r); err != nil {
		return fmt.Errorf("change the multipath route %s: %w", r, err)
	}
	return nil
}
