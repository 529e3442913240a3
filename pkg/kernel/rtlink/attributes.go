// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"
	"iter"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// attrTypeMask is NLA_TYPE_MASK of linux/netlink.h.
const attrTypeMask = 0x3fff

// Attributes decodes netlink attributes and clears the flags that the kernel may set in their types. The kernel pads
// all attributes, including nested ones, to a multiple of four bytes (netlink(7)). Attributes checks the padding first,
// because the library's parser panics on an unpadded last attribute.
func Attributes(b []byte) ([]syscall.NetlinkRouteAttr, error) {
	if len(b)%unix.RTA_ALIGNTO != 0 {
		return nil, fmt.Errorf("the attributes have %d bytes, which is not a multiple of %d", len(b), unix.RTA_ALIGNTO)
	}
	attrs, err := nl.ParseRouteAttr(b)
	for i := range attrs {
		attrs[i].Attr.Type &= attrTypeMask
	}
	return attrs, err
}

// Walk yields the same types and values as [Attributes] without allocating, for long lists that are read often. It
// stops before a truncated attribute.
func Walk(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		order := nl.NativeEndian()
		for rest := b; len(rest) >= unix.SizeofRtAttr; {
			length := int(order.Uint16(rest))
			if length < unix.SizeofRtAttr || length > len(rest) || !yield(order.Uint16(rest[2:])&attrTypeMask, rest[unix.SizeofRtAttr:length]) {
				return
			}
			rest = rest[min(len(rest), (length+unix.RTA_ALIGNTO-1)&^(unix.RTA_ALIGNTO-1)):]
		}
	}
}

// Nested returns the value at a path of attribute types, or nil.
func Nested(attributes []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return attributes
	}
	for kind, value := range Walk(attributes) {
		if kind == path[0] {
			return Nested(value, path[1:]...)
		}
	}
	return nil
}
