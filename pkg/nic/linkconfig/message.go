// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// indexOffset is the position of the interface index in the headers of address, neighbor, link and tc messages.
const indexOffset = 4

// message is an rtnetlink message: the fixed header of its type, and its attributes by type.
type message struct {
	Header []byte            `json:"header"`
	Attrs  map[uint16][]byte `json:"attrs"`
}

func newMessage(headerSize int) message {
	return message{Header: make([]byte, headerSize), Attrs: map[uint16][]byte{}}
}

// dump returns the replies to a dump request. wanted, if not nil, selects replies by their header alone, because a node
// may have very many routes.
func dump(conn *rtlink.Conn, request uint16, query message, wanted func(header []byte) bool) ([]message, error) {
	const newMinusGet = 2 // rtnetlink numbers the types of each family in the order new, delete, get
	size := len(query.Header)
	return rtlink.Dump(conn, request, request-newMinusGet, func(msg []byte) ([]message, error) {
		if len(msg) < size {
			return nil, fmt.Errorf("a reply has %d bytes, expected at least %d", len(msg), size)
		}
		if wanted != nil && !wanted(msg[:size]) {
			return nil, nil
		}
		msg = bytes.Clone(msg)
		return []message{{Header: msg[:size], Attrs: maps.Collect(rtlink.Walk(msg[size:]))}}, nil
	}, query)
}

// Len implements [nl.NetlinkRequestData].
func (m message) Len() int { return len(m.Serialize()) }

// Serialize implements [nl.NetlinkRequestData].
func (m message) Serialize() []byte {
	out := bytes.Clone(m.Header)
	for _, attr := range slices.Sorted(maps.Keys(m.Attrs)) {
		out = append(out, nl.NewRtAttr(int(attr), m.Attrs[attr]).Serialize()...)
	}
	return out
}

// clone returns a copy whose header can be changed, and whose attributes can be replaced.
func (m message) clone() message {
	out := newMessage(len(m.Header))
	copy(out.Header, m.Header)
	maps.Copy(out.Attrs, m.Attrs)
	return out
}

// only returns a copy without the attributes that are not listed.
func (m message) only(attrs ...uint16) message {
	m = m.clone()
	maps.DeleteFunc(m.Attrs, func(attr uint16, _ []byte) bool { return !slices.Contains(attrs, attr) })
	return m
}

// nested returns the attributes inside an attribute.
func (m message) nested(attr uint16) message {
	return message{Attrs: maps.Collect(rtlink.Walk(m.Attrs[attr]))}
}

// onLink returns a copy of a message whose header has an interface index, with that index replaced.
func (m message) onLink(index int) message {
	m = m.clone()
	binary.NativeEndian.PutUint32(m.Header[indexOffset:], uint32(index))
	return m
}

func indexIn(header []byte) int { return int(binary.NativeEndian.Uint32(header[indexOffset:])) }

func (m message) headerSize() int { return len(m.Header) }

func haveHeaders[M interface{ headerSize() int }](messages []M, size int) bool {
	return !slices.ContainsFunc(messages, func(m M) bool { return m.headerSize() != size })
}

func (m message) family() uint8 { return m.Header[0] }

func (m message) has(attr uint16) bool {
	_, ok := m.Attrs[attr]
	return ok
}

// number returns a 32-bit attribute, or 0 if it is missing.
func (m message) number(attr uint16) uint32 {
	if len(m.Attrs[attr]) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(m.Attrs[attr])
}

// ip returns an attribute that holds an IP address, or the zero value if it is missing.
func (m message) ip(attr uint16) netip.Addr {
	ip, _ := netip.AddrFromSlice(m.Attrs[attr])
	return ip
}

func (m message) setNumber(attr uint16, n uint32) { m.Attrs[attr] = nl.Uint32Attr(n) }

// setIP sets an attribute unless the address is the zero value.
func (m message) setIP(attr uint16, ip netip.Addr) {
	if ip.IsValid() {
		m.Attrs[attr] = ip.AsSlice()
	}
}

func isIP(family uint8) bool { return family == unix.AF_INET || family == unix.AF_INET6 }

func familyOf(ip netip.Addr) uint8 {
	if ip.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// isLearned reports whether an object with this protocol number of rtnetlink(7) belongs to a router advertisement or to
// a routing daemon. Its owner adds it again when the link returns, and a stale copy would misdirect traffic.
func isLearned(protocol uint8) bool {
	const frrFirst, frrLast = unix.RTPROT_BGP, 198 // BGP, IS-IS, OSPF, RIP, EIGRP and the other daemons of FRR
	switch protocol {
	case unix.RTPROT_REDIRECT, unix.RTPROT_RA, unix.RTPROT_GATED, unix.RTPROT_MRT, unix.RTPROT_ZEBRA, unix.RTPROT_BIRD,
		unix.RTPROT_XORP, unix.RTPROT_NTK, unix.RTPROT_MROUTED, unix.RTPROT_KEEPALIVED, unix.RTPROT_BABEL:
		return true
	}
	return protocol >= frrFirst && protocol <= frrLast
}
