// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Positions in struct ndmsg.
const (
	neighborState = 8
	neighborFlags = 10
	neighborType  = 11
)

// neighbor is an RTM_NEWNEIGH message.
type neighbor struct{ message }

func (n neighbor) state() uint16 { return binary.NativeEndian.Uint16(n.Header[neighborState:]) }

func (n neighbor) setState(state uint16) {
	binary.NativeEndian.PutUint16(n.Header[neighborState:], state)
}

// isConfigured reports whether somebody added the entry. The kernel creates entries in the state NOARP for broadcast
// and multicast addresses, and for all addresses on a link that has ARP turned off.
func (n neighbor) isConfigured(linkFlags uint32) bool {
	if protocol := n.Attrs[netlink.NDA_PROTOCOL]; len(protocol) > 0 && isLearned(protocol[0]) {
		return false
	}
	return n.Header[neighborFlags]&(unix.NTF_PROXY|unix.NTF_EXT_LEARNED) != 0 || n.number(netlink.NDA_FLAGS_EXT) != 0 ||
		n.state() == unix.NUD_PERMANENT ||
		(n.state() == unix.NUD_NOARP && n.Header[neighborType] == unix.RTN_UNICAST && linkFlags&unix.IFF_NOARP == 0)
}

// dumpNeighbors returns the ARP and NDP entries of all links, including the proxy entries.
func dumpNeighbors(conn *rtlink.Conn) ([]neighbor, error) {
	var neighbors []neighbor
	for _, flags := range []uint8{0, unix.NTF_PROXY} {
		query := newMessage(unix.SizeofNdMsg)
		query.Header[neighborFlags] = flags
		found, err := dump(conn, unix.RTM_GETNEIGH, query, func(header []byte) bool { return isIP(header[0]) })
		if err != nil {
			return nil, fmt.Errorf("list neighbors: %w", err)
		}
		for _, m := range found {
			neighbors = append(neighbors, neighbor{m})
		}
	}
	return neighbors, nil
}

func readNeighbors(conn *rtlink.Conn, link *netlink.LinkAttrs) ([]neighbor, error) {
	all, err := dumpNeighbors(conn)
	var neighbors []neighbor
	for _, n := range all {
		if indexIn(n.Header) != link.Index || !n.isConfigured(link.RawFlags) {
			continue
		}
		delete(n.Attrs, unix.NDA_CACHEINFO)
		delete(n.Attrs, unix.NDA_PROBES)
		n.Header[neighborFlags] &^= unix.NTF_OFFLOADED
		switch {
		case n.state()&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0:
		case n.has(unix.NDA_LLADDR):
			n.setState(unix.NUD_STALE) // the kernel confirms the address when it next uses the entry
		default:
			n.setState(unix.NUD_NONE)
		}
		neighbors = append(neighbors, n)
	}
	return neighbors, err
}

// AddNeighbors adds the static neighbors and proxy entries. It continues after a failure.
func (c *Config) AddNeighbors(conn *rtlink.Conn, index int) error {
	var errs []error
	for _, n := range c.Neighbors {
		// The kernel may have learned the neighbor already.
		if err := conn.Request(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, n.onLink(index)); err != nil {
			errs = append(errs, fmt.Errorf("add neighbor %s: %w", n.ip(unix.NDA_DST), err))
		}
	}
	return errors.Join(errs...)
}

// readMACs returns the addresses that were added with `bridge fdb add` or `ip maddress add`.
func readMACs(conn *rtlink.Conn, link *netlink.LinkAttrs) ([]net.HardwareAddr, error) {
	if link.EncapType != "ether" {
		return nil, nil
	}
	query := newMessage(unix.SizeofIfInfomsg).onLink(link.Index)
	query.Header[0] = unix.AF_BRIDGE
	macs, err := rtlink.Dump(conn, unix.RTM_GETNEIGH, unix.RTM_NEWNEIGH, func(msg []byte) ([]net.HardwareAddr, error) {
		n, err := netlink.NeighDeserialize(msg)
		if err != nil || n.LinkIndex != link.Index || n.Flags&unix.NTF_SELF == 0 || len(n.HardwareAddr) == 0 {
			return nil, err
		}
		return []net.HardwareAddr{n.HardwareAddr}, nil
	}, query)
	if err != nil {
		return nil, fmt.Errorf("list MAC addresses: %w", err)
	}
	// Only this file distinguishes the static multicast addresses from those of the groups that sockets have joined.
	table, err := os.ReadFile("/proc/thread-self/net/dev_mcast")
	if err != nil {
		return nil, err
	}
	static := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		// The fields are the index, the name, the number of users, whether the address is static, and the address.
		if f := strings.Fields(line); len(f) == 5 && f[0] == strconv.Itoa(link.Index) {
			static[f[4]] = f[3] != "0"
		}
	}
	var added []net.HardwareAddr
	for _, mac := range macs {
		isJoinedGroup := mac[0]&1 != 0 && !static[hex.EncodeToString(mac)]
		if !isJoinedGroup && !slices.Equal(mac, link.HardwareAddr) {
			added = append(added, mac)
		}
	}
	return added, nil
}

// AddMACs adds the link's additional MAC addresses. It continues after a failure.
func (c *Config) AddMACs(conn *rtlink.Conn, index int) error {
	var errs []error
	for _, mac := range c.MACs {
		n := neighbor{newMessage(unix.SizeofNdMsg).onLink(index)}
		n.Header[0] = unix.AF_BRIDGE
		n.Header[neighborFlags] = unix.NTF_SELF
		n.Attrs[unix.NDA_LLADDR] = mac
		n.setState(unix.NUD_PERMANENT)
		err := conn.Request(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_EXCL, n)
		if err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, fmt.Errorf("add MAC address %s: %w", mac, err))
		}
	}
	return errors.Join(errs...)
}
