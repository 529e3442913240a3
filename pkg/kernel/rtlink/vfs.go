// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ParseVFs decodes the attributes of each VF (IFLA_VF_INFO) in a PF's link message, and returns the results by VF
// index. The result is nil if the PF's driver has no VF table. It lacks the VFs that the driver could not report, as
// during their reset, and may then be empty.
func ParseVFs[T any](msg []byte, decode func(attrs []syscall.NetlinkRouteAttr) (T, error)) (map[int]T, error) {
	if len(msg) < unix.SizeofIfInfomsg {
		return nil, fmt.Errorf("link message of %d bytes", len(msg))
	}
	list, err := vfList(msg[unix.SizeofIfInfomsg:])
	if list == nil || err != nil {
		return nil, err
	}
	vfs := map[int]T{}
	if err := parseVFList(list, vfs, decode); err != nil {
		return nil, fmt.Errorf("decode the list of VFs: %w", err)
	}
	return vfs, nil
}

// vfList returns the value of IFLA_VFINFO_LIST, or nil if the attributes have none. With counters, the list of about
// 220 VFs overflows its 16-bit length field, so the list's end is found by walking its entries. The attribute that
// follows cannot be mistaken for an entry: the attribute with the same type number, IFLA_ADDRESS, comes before the
// list.
func vfList(attrs []byte) ([]byte, error) {
	offset := 0
	for attr, value := range Walk(attrs) {
		if attr != unix.IFLA_VFINFO_LIST {
			offset += attrSize(value)
			continue
		}
		list := attrs[offset+unix.SizeofRtAttr:]
		size := 0
		for attr, entry := range Walk(list) {
			if attr != nl.IFLA_VF_INFO {
				break
			}
			size += attrSize(entry)
		}
		if size > len(list) || uint16(size) != uint16(len(value)) {
			return nil, errors.New("the kernel's list of VFs is truncated")
		}
		return list[:size], nil
	}
	if offset != len(attrs) {
		return nil, errors.New("the link message is cut off")
	}
	return nil, nil
}

// attrSize returns the size of an attribute with the value, including its header and padding.
func attrSize(value []byte) int {
	return (unix.SizeofRtAttr + len(value) + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
}

// linkMessage returns the raw message of a link, with the parts that the mask (IFLA_EXT_MASK) selects. It reads the
// socket itself, because the library truncates a message after 64 KiB.
func (c *Conn) linkMessage(index int, mask uint32, attrs ...*nl.RtAttr) ([]byte, error) {
	req, _ := linkRequest(unix.RTM_GETLINK, 0, index)
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(mask)))
	for _, attr := range attrs {
		req.AddData(attr)
	}
	if c.model != nil {
		replies, err := c.execute(req, unix.RTM_NEWLINK)
		return slices.Concat(replies...), err
	}
	c.prepare(req)
	req.Seq = atomic.AddUint32(&c.socket.Seq, 1)
	socket := c.socket.Socket
	socket.Lock()
	defer socket.Unlock()
	if err := socket.Send(req); err != nil {
		return nil, err
	}
	for { // the kernel has queued its reply during the send, possibly behind unread replies to earlier requests
		size, _, err := unix.Recvfrom(socket.GetFd(), nil, unix.MSG_PEEK|unix.MSG_TRUNC|unix.MSG_DONTWAIT)
		if err != nil {
			return nil, err
		}
		datagram := make([]byte, size)
		if _, _, err := unix.Recvfrom(socket.GetFd(), datagram, unix.MSG_DONTWAIT); err != nil {
			return nil, err
		}
		msgs, err := syscall.ParseNetlinkMessage(datagram)
		switch {
		case err != nil:
			return nil, err
		case len(msgs) == 0 || msgs[0].Header.Seq != req.Seq:
		case msgs[0].Header.Type == unix.NLMSG_ERROR:
			return nil, unix.Errno(-int32(nl.NativeEndian().Uint32(msgs[0].Data)))
		default:
			return msgs[0].Data, nil
		}
	}
}

func parseVFList[T any](list []byte, vfs map[int]T, decode func([]syscall.NetlinkRouteAttr) (T, error)) error {
	entries, err := Attributes(list)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		attrs, err := Attributes(entry.Value)
		if err != nil {
			return err
		}
		index, err := vfIndex(attrs)
		if err != nil {
			return err
		}
		vfs[index], err = decode(attrs)
		if err != nil {
			return err
		}
	}
	return nil
}

// vfIndex reads the VF's index from its MAC address attribute, which the kernel reports for every VF, even if the
// address is all zeros.
func vfIndex(attrs []syscall.NetlinkRouteAttr) (int, error) {
	for _, a := range attrs {
		if a.Attr.Type == nl.IFLA_VF_MAC && len(a.Value) >= nl.SizeofVfMac {
			return int(nl.DeserializeVfMac(a.Value).Vf), nil
		}
	}
	return 0, errors.New("an entry has no VF index")
}
