// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

const (
	// rtaNexthopID is RTA_NH_ID of linux/rtnetlink.h.
	rtaNexthopID = 30
	// Positions in struct nhmsg.
	nexthopScope, nexthopProtocol, nexthopFlags = 1, 2, 4
	// nhaResilient is NHA_RES_GROUP of linux/nexthop.h, followed by those of its attributes that can be set.
	nhaResilient, resilientBuckets, resilientIdleTimer, resilientUnbalancedTimer = 12, 1, 2, 3
)

// nexthops holds the nexthop objects that no routing daemon owns, by ID, in the form of a request that adds them.
type nexthops map[uint32]message

func dumpNexthops(conn *rtlink.Conn) (nexthops, error) {
	found, err := dump(conn, unix.RTM_GETNEXTHOP, newMessage(unix.SizeofNhmsg), func(header []byte) bool {
		return !isLearned(header[nexthopProtocol])
	})
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return nil, fmt.Errorf("list nexthop objects: %w", err)
	}
	all := nexthops{}
	for _, m := range found {
		n := m.only(unix.NHA_ID, unix.NHA_OIF, unix.NHA_GATEWAY, unix.NHA_GROUP, unix.NHA_GROUP_TYPE, unix.NHA_ENCAP)
		n.Header[nexthopScope] = 0
		flags := n.Header[nexthopFlags:]
		binary.NativeEndian.PutUint32(flags, binary.NativeEndian.Uint32(flags)&unix.RTNH_F_ONLINK)
		if m.has(nhaResilient) {
			n.Attrs[nhaResilient|unix.NLA_F_NESTED] = m.nested(nhaResilient).
				only(resilientBuckets, resilientIdleTimer, resilientUnbalancedTimer).Serialize()
		}
		all[n.number(unix.NHA_ID)] = n
	}
	return all, nil
}

func (n nexthops) linkOf(id uint32) int { return int(n[id].number(unix.NHA_OIF)) }

// groupOf returns the members of a group. An ID that is not that of a group has none.
func (n nexthops) groupOf(id uint32, index int) hopSet {
	s := hopSet{message: n[id].clone(), ID: fmt.Sprint("group ", id)}
	delete(s.Attrs, unix.NHA_GROUP)
	for entry := range slices.Chunk(n[id].Attrs[unix.NHA_GROUP], sizeofHop) {
		member := binary.NativeEndian.Uint32(entry)
		s.Hops = append(s.Hops, hop{message{Header: entry}, fmt.Sprint(member), n.linkOf(member) == index})
	}
	return s
}

// reaches reports whether the object or one of its members is on the link.
func (n nexthops) reaches(id uint32, index int) bool {
	return n.linkOf(id) == index || slices.ContainsFunc(n.groupOf(id, index).Hops, isOwn)
}

func (t routing) recordNexthops(to *record, absent absentHops) {
	for _, id := range slices.Sorted(maps.Keys(t.nexthops)) {
		if t.nexthops.linkOf(id) == t.index {
			to.Nexthops = append(to.Nexthops, t.nexthops[id])
		} else if t.nexthops.reaches(id, t.index) {
			to.Groups = append(to.Groups, absent.complete(t.nexthops.groupOf(id, t.index)))
		}
	}
}

// removeNexthop does what the kernel would do during the move, when it could disturb the return of another link. The
// kernel takes the object out of its groups, and deletes a group and its routes with the last member.
func (t routing) removeNexthop(recorded message) error {
	id := recorded.number(unix.NHA_ID)
	if t.nexthops.linkOf(id) != t.index {
		return nil
	}
	request := newMessage(unix.SizeofNhmsg)
	request.setNumber(unix.NHA_ID, id)
	if err := t.conn.Request(unix.RTM_DELNEXTHOP, 0, request); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete the nexthop object %d: %w", id, err)
	}
	return nil
}

func (t routing) addNexthop(recorded message) error {
	if t.nexthops.linkOf(recorded.number(unix.NHA_ID)) == t.index {
		return nil
	}
	n := recorded.clone()
	n.setNumber(unix.NHA_OIF, uint32(t.index))
	return t.setNexthop(unix.NLM_F_CREATE|unix.NLM_F_EXCL, n)
}

// joinGroup returns the link's objects to a group. It leaves IDs alone that have been reused meanwhile.
func (t routing) joinGroup(recorded hopSet) error {
	now := t.nexthops.groupOf(recorded.number(unix.NHA_ID), t.index)
	flags := uint16(unix.NLM_F_REPLACE)
	if !now.isRelated(recorded) {
		now = hopSet{message: recorded.clone()}
		flags = unix.NLM_F_CREATE | unix.NLM_F_EXCL
	}
	isRestored := func(h hop) bool { return h.Own && t.nexthops.linkOf(binary.NativeEndian.Uint32(h.Header)) == t.index }
	members := now.with(recorded.Hops, isRestored).Hops
	if len(members) == len(now.Hops) {
		return nil
	}
	for _, h := range members {
		now.Attrs[unix.NHA_GROUP] = append(now.Attrs[unix.NHA_GROUP], h.Header...)
	}
	return t.setNexthop(flags, now.message)
}

func (t routing) setNexthop(flags uint16, n message) error {
	if err := t.conn.Request(unix.RTM_NEWNEXTHOP, flags, n); err != nil {
		return fmt.Errorf("restore the nexthop object %d: %w", n.number(unix.NHA_ID), err)
	}
	t.nexthops[n.number(unix.NHA_ID)] = n
	return nil
}

// addNexthopRoute adds a route unless its group has outlived the link's absence together with the route.
func (t routing) addNexthopRoute(r route) error {
	id := r.number(rtaNexthopID)
	if !t.nexthops.reaches(id, t.index) {
		return fmt.Errorf("add route %s: its nexthop object %d was not restored", r, id)
	}
	if slices.ContainsFunc(t.byKey[r.key()], func(other route) bool { return other.number(rtaNexthopID) == id }) {
		return nil
	}
	if err := t.conn.Request(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_APPEND, r); err != nil {
		return fmt.Errorf("add route %s: %w", r, err)
	}
	return nil
}
