// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Change describes one RTM_NEWLINK request. The kernel applies the fields in order (do_setlink in
// net/core/rtnetlink.c), stops at the first failure, and does not undo the fields that it has applied.
type Change struct {
	To  *netnamespace.Namespace // the namespace to move the link to, or nil
	MAC net.HardwareAddr
	MTU int // in bytes; 0 leaves the MTU unchanged
	// Group is the link's group. Nil leaves it unchanged.
	Group *uint32
	// Name may be a pattern such as nic%d, in which the kernel inserts the lowest free number.
	Name string
	// Alias is a text of at most 255 bytes. Nil leaves it unchanged.
	Alias *string
	// Flags are new values of the flags in Mask (IFF_UP and so on).
	Flags uint32
	Mask  uint32
	// TxQLen is the length of the transmit queue in packets. Nil leaves it unchanged.
	TxQLen *uint32
	Sizes  Sizes
}

// Sizes limits the packets that the kernel passes to a link for segmentation (GSO) and that it merges from received
// frames (GRO). A field that is 0 leaves that limit unchanged.
type Sizes struct {
	GSO     uint32 `json:"gso,omitempty"`     // in bytes, for IPv6, and for IPv4 on older kernels
	GSOSegs uint32 `json:"gsoSegs,omitempty"` // segments
	GRO     uint32 `json:"gro,omitempty"`     // in bytes, for IPv6, and for IPv4 on older kernels
	GSOIPv4 uint32 `json:"gsoIPv4,omitempty"` // bytes
	GROIPv4 uint32 `json:"groIPv4,omitempty"` // bytes
}

// IsZero reports whether the change is empty.
func (ch Change) IsZero() bool {
	return ch.To == nil && len(ch.MAC) == 0 && ch.MTU == 0 && ch.Group == nil && ch.Name == "" && ch.Alias == nil &&
		ch.Mask == 0 && ch.TxQLen == nil && ch.Sizes == Sizes{}
}

// sizeAttrs lists the attributes of the sizes in the order in which the kernel applies them. The IPv4 attributes come
// last, because the general attributes set the IPv4 limits too.
var sizeAttrs = [...]int{
	unix.IFLA_GSO_MAX_SIZE, unix.IFLA_GSO_MAX_SEGS, unix.IFLA_GRO_MAX_SIZE,
	unix.IFLA_GSO_IPV4_MAX_SIZE, unix.IFLA_GRO_IPV4_MAX_SIZE,
}

func (s Sizes) all() []uint32 { return []uint32{s.GSO, s.GSOSegs, s.GRO, s.GSOIPv4, s.GROIPv4} }

// Max returns the largest of the sizes.
func (s Sizes) Max() uint32 { return slices.Max(s.all()) }

// Differ reports whether any nonzero size in s differs from the one in now.
func (s Sizes) Differ(now Sizes) bool {
	present := now.all()
	for i, size := range s.all() {
		if size != 0 && size != present[i] {
			return true
		}
	}
	return false
}

// Change applies a change to a link. The error is or wraps the kernel's error.
func (c *Conn) Change(index int, ch Change) error {
	req, info := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK, index)
	info.Flags = ch.Flags & ch.Mask
	info.Change = ch.Mask // without a mask, the kernel would set all flags
	if ch.To != nil {
		req.AddData(nl.NewRtAttr(unix.IFLA_NET_NS_FD, nl.Uint32Attr(uint32(ch.To.FD))))
	}
	if len(ch.MAC) > 0 {
		req.AddData(nl.NewRtAttr(unix.IFLA_ADDRESS, ch.MAC))
	}
	if ch.MTU > 0 {
		req.AddData(nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(ch.MTU))))
	}
	if ch.Group != nil {
		req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(*ch.Group)))
	}
	if ch.Name != "" {
		req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(ch.Name)))
	}
	if ch.Alias != nil {
		req.AddData(nl.NewRtAttr(unix.IFLA_IFALIAS, []byte(*ch.Alias))) // an empty value removes the alias
	}
	if ch.TxQLen != nil {
		req.AddData(nl.NewRtAttr(unix.IFLA_TXQLEN, nl.Uint32Attr(*ch.TxQLen)))
	}
	for i, size := range ch.Sizes.all() {
		if size > 0 {
			req.AddData(nl.NewRtAttr(sizeAttrs[i], nl.Uint32Attr(size)))
		}
	}
	_, err := c.execute(req, 0)
	return err
}

// Add creates a virtual link of a kind such as dummy, in the given link group. The error is or wraps the kernel's
// error.
func (c *Conn) Add(kind, name string, group uint32) error {
	req, _ := linkRequest(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK, 0)
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(name)))
	req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group)))
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated(kind))
	req.AddData(info)
	_, err := c.execute(req, 0)
	return err
}

// Delete deletes a virtual link. It is not an error if the link does not exist.
func (c *Conn) Delete(index int) error {
	req, _ := linkRequest(unix.RTM_DELLINK, unix.NLM_F_ACK, index)
	if _, err := c.execute(req, 0); err != nil && !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}

// AddAltName gives a link an alternative name. The error wraps EEXIST when a link of the namespace has that name.
func (c *Conn) AddAltName(index int, name string) error {
	if err := c.altName(unix.RTM_NEWLINKPROP, unix.NLM_F_CREATE|unix.NLM_F_EXCL, index, name); err != nil {
		return fmt.Errorf("add alternative name %q: %w", name, err)
	}
	return nil
}

// RemoveAltName removes an alternative name from a link, if the link has it.
func (c *Conn) RemoveAltName(index int, name string) error {
	err := c.altName(unix.RTM_DELLINKPROP, 0, index, name)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove alternative name %q: %w", name, err)
	}
	return nil
}

func (c *Conn) altName(msgType, flags, index int, name string) error {
	req, _ := linkRequest(msgType, flags|unix.NLM_F_ACK, index)
	props := nl.NewRtAttr(unix.IFLA_PROP_LIST|unix.NLA_F_NESTED, nil)
	props.AddRtAttr(unix.IFLA_ALT_IFNAME, nl.ZeroTerminated(name))
	req.AddData(props)
	_, err := c.execute(req, 0)
	return err
}
