// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

// Attributes decodes attributes, which the kernel pads to a multiple of four bytes, nested ones included (netlink(7)). Their types are
// without the flags that a kernel may set in them. The library's function, which is called here, panics at a last one that is not padded.
func Attributes(b []byte) ([]syscall.NetlinkRouteAttr, error) {
	if len(b)%unix.RTA_ALIGNTO != 0 {
		return nil, fmt.Errorf("attributes of %d bytes, which is no multiple of %d", len(b), unix.RTA_ALIGNTO)
	}
	attrs, err := nl.ParseRouteAttr(b)
	for i := range attrs {
		attrs[i].Attr.Type &= attrTypeMask
	}
	return attrs, err
}

// Walk yields types and values of attributes as [Attributes] returns them, without taking memory, for lists that are long and read often. It
// ends before one that is not whole.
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
