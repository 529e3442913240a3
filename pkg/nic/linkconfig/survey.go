// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Findings is the result of [Survey].
type Findings struct {
	// Losses maps an interface index to something that a move would destroy and that a [Config] cannot hold. The text
	// completes a sentence about the interface, such as "has the qdisc htb".
	Losses map[int]string
	// Entries maps an interface index to the number of its addresses, routes and neighbors.
	Entries map[int]int
}

// lose keeps the first loss of each link.
func (f Findings) lose(index int, format string, args ...any) {
	if _, known := f.Losses[index]; !known {
		f.Losses[index] = fmt.Sprintf(format, args...)
	}
}

// Survey examines only the links that the function movable selects, because a node also has a link for each pod. The
// findings for other links are incomplete. sysctlRoot is a mount of /proc/sys/net.
func Survey(
	conn *rtlink.Conn, links []netlink.Link, movable func(netlink.Link) bool, sysctlRoot string,
) (Findings, error) {
	f := Findings{Losses: map[int]string{}, Entries: map[int]int{}}
	selected := map[int]bool{}
	for _, link := range links {
		attrs := link.Attrs()
		if vxlan, ok := link.(*netlink.Vxlan); ok && attrs.NetNsID < 0 {
			f.lose(vxlan.VtepDevIndex, "carries the VXLAN link %s", attrs.Name) // the kernel would delete that link
		}
		if !movable(link) {
			continue
		}
		selected[attrs.Index] = true
		if attrs.Xdp != nil && attrs.Xdp.Attached {
			f.lose(attrs.Index, "has an XDP program")
		}
		if hasOwnSecret(sysctlRoot, attrs.Name) {
			f.lose(attrs.Index, "has its own value of the IPv6 sysctl stable_secret")
		}
	}
	t, err := newRouting(conn, links, 0)
	f.surveyNexthops(t.nexthops, sysctlRoot)
	return f, errors.Join(err, f.surveyIP(conn, t), f.surveyQdiscs(conn, selected), f.surveyNftables(conn, links))
}

func (f Findings) surveyIP(conn *rtlink.Conn, t routing) error {
	addrs, addrErr := dumpAddresses(conn, 0)
	neighbors, neighborErr := dumpNeighbors(conn)
	owners := map[netip.Addr][]int{}
	for _, a := range addrs {
		index := indexIn(a.Header)
		f.Entries[index]++
		owners[a.local()] = append(owners[a.local()], index)
		if a.flags()&unix.IFA_F_MCAUTOJOIN != 0 {
			// The kernel keeps the membership when the link leaves, and then refuses to join again.
			f.lose(index, "has the address %s with autojoin", a)
		}
	}
	for _, r := range t.routes {
		f.surveyRoute(r, t)
		// The kernel deletes an IPv4 route when its source address is removed, and clears the source of an IPv6 route.
		if source := r.ip(unix.RTA_PREFSRC); len(owners[source]) == 1 && owners[source][0] != r.index() {
			f.lose(owners[source][0], "has the source address %s of another interface's route %s", source, r)
		}
	}
	for _, n := range neighbors {
		if n.isConfigured(0) {
			f.Entries[indexIn(n.Header)]++
		}
	}
	return errors.Join(addrErr, neighborErr)
}

func (f Findings) surveyRoute(r route, t routing) {
	hops := r.hops()
	isShared := len(hops) > 1 || r.has(rtaNexthopID)
	for _, h := range hops {
		index := indexIn(h.Header)
		f.Entries[index] += len(hops)
		switch {
		case r.family() == unix.AF_MPLS:
			f.lose(index, "carries an MPLS route")
		case !isIP(r.family()):
		case slices.ContainsFunc(hops, func(h message) bool { return h.has(unix.RTA_ENCAP) }):
			f.lose(index, "carries the route to %s, which has an encapsulation", r.to())
		case !isShared:
		case r.has(rtaNexthopID) && !t.nexthops.reaches(r.number(rtaNexthopID), index):
			f.lose(index, "carries the static route to %s, which uses a routing daemon's nexthop object", r.to())
		case len(t.byKey[r.key()]) > 1:
			f.lose(index, "is a next hop of the route to %s, which has the same metric as another route there", r.to())
		case r.has(unix.RTA_EXPIRES):
			f.lose(index, "is a next hop of the route to %s, which expires", r.to())
		case slices.ContainsFunc(hops, t.isDown):
			f.lose(index, "is a next hop of the route to %s, which has a next hop on an interface that is down", r.to())
		}
	}
}

func (f Findings) surveyNexthops(all nexthops, sysctlRoot string) {
	// Without this mode, routes do not show their links, so even the node's default route would go unnoticed.
	compatible, _ := readValue(filepath.Join(sysctlRoot, "ipv4/nexthop_compat_mode"))
	for _, id := range slices.Sorted(maps.Keys(all)) {
		f.Entries[all.linkOf(id)]++
		switch {
		case compatible == "0":
			f.lose(all.linkOf(id), "has the nexthop object %d while the sysctl nexthop_compat_mode is 0", id)
		case all[id].has(unix.NHA_ENCAP):
			f.lose(all.linkOf(id), "has the nexthop object %d, which has an encapsulation", id)
		}
	}
}

// surveyQdiscs ignores an ingress or clsact qdisc without filters, which has no effect and which Cilium leaves behind.
func (f Findings) surveyQdiscs(conn *rtlink.Conn, selected map[int]bool) error {
	qdiscs, err := dumpQdiscs(conn, selected)
	if err != nil {
		return err
	}
	for _, q := range qdiscs {
		index := indexIn(q.Header)
		var filterParents []uint32
		switch {
		case q.kind() == "ingress" || q.kind() == "clsact":
			filterParents = []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS}
		case !q.isRecordable():
			f.lose(index, "has the qdisc %s", q.kind())
		case q.kind() == "fq_codel":
			filterParents = []uint32{q.handle()}
		}
		for _, parent := range filterParents {
			query := newMessage(nl.SizeofTcMsg).onLink(index)
			binary.NativeEndian.PutUint32(query.Header[tcParent:], parent)
			filters, err := dump(conn, unix.RTM_GETTFILTER, query, nil)
			if err != nil {
				return fmt.Errorf("list tc filters: %w", err)
			}
			if len(filters) > 0 {
				f.lose(index, "has a tc filter of kind %s", unix.ByteSliceToString(filters[0].Attrs[unix.TCA_KIND]))
			}
		}
	}
	return nil
}
