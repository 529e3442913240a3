// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Counters holds the traffic of an interface or VF since it was created, from its own point of view: Rx is what its pod
// receives.
type Counters struct {
	RxBytes, RxPackets, RxDropped uint64
	TxBytes, TxPackets, TxDropped uint64
	// A PF reports no errors for its VFs.
	RxErrors, TxErrors uint64
}

// These are the attributes in IFLA_VF_STATS according to linux/if_link.h. The library's constants are wrong, because
// they omit IFLA_VF_STATS_PAD.
const (
	vfRxPackets = 0
	vfTxPackets = 1
	vfRxBytes   = 2
	vfTxBytes   = 3
	vfRxDropped = 7
	vfTxDropped = 8
)

// NamespaceID returns the ID by which the socket's namespace refers to another one (list-id in ip-netns(8)), and
// assigns an ID if there is none. The kernel also assigns one when a link moves between the two.
func (c *Conn) NamespaceID(other *netnamespace.Namespace) (int, error) {
	fd := nl.NewRtAttr(unix.NETNSA_FD, nl.Uint32Attr(uint32(other.FD)))
	id, err := c.assignedID(fd)
	if err == nil && id < 0 {
		anyID := nl.NewRtAttr(unix.NETNSA_NSID, nl.Uint32Attr(math.MaxUint32))
		if err = c.Request(unix.RTM_NEWNSID, 0, nl.NewRtGenMsg(), fd, anyID); err == nil || errors.Is(err, unix.EEXIST) {
			id, err = c.assignedID(fd)
		}
	}
	if err == nil && id < 0 {
		err = errors.New("the kernel did not assign one")
	}
	if err != nil {
		return 0, fmt.Errorf("get the ID of network namespace %s in %s: %w", other.Path, c.netns, err)
	}
	return id, nil
}

// assignedID returns -1 for a namespace that has no ID.
func (c *Conn) assignedID(fd *nl.RtAttr) (int, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETNSID, 0)
	header := nl.NewRtGenMsg()
	req.Data = []nl.NetlinkRequestData{header, fd}
	replies, err := c.execute(req, unix.RTM_NEWNSID)
	for _, reply := range replies {
		if id := Nested(reply[header.Len():], unix.NETNSA_NSID); id != nil {
			return int(int32(nl.NativeEndian().Uint32(id))), nil
		}
	}
	return -1, err
}

// Counters returns a link and its counters from the namespace with the given ID, without entering that namespace. The
// link is nil if it does not exist.
func (c *Conn) Counters(namespaceID, index int) (netlink.Link, Counters, error) {
	req, _ := linkRequest(unix.RTM_GETLINK, unix.NLM_F_ACK, index)
	req.AddData(nl.NewRtAttr(unix.IFLA_TARGET_NETNSID, nl.Uint32Attr(uint32(namespaceID))))
	msgs, err := c.execute(req, unix.RTM_NEWLINK)
	switch {
	case errors.Is(err, unix.ENODEV):
		return nil, Counters{}, nil
	case err != nil:
		return nil, Counters{}, fmt.Errorf("read the counters of link %d in namespace %d: %w", index, namespaceID, err)
	case len(msgs) != 1:
		return nil, Counters{}, fmt.Errorf("read the counters of link %d in namespace %d: got %d replies, expected 1",
			index, namespaceID, len(msgs))
	}
	link, err := netlink.LinkDeserialize(nil, msgs[0])
	if err != nil {
		return nil, Counters{}, err
	}
	s := link.Attrs().Statistics
	if s == nil {
		return nil, Counters{}, fmt.Errorf("read the counters of link %d in namespace %d: the kernel reports none",
			index, namespaceID)
	}
	return link, Counters{
		s.RxBytes, s.RxPackets, s.RxDropped, s.TxBytes, s.TxPackets, s.TxDropped, s.RxErrors, s.TxErrors,
	}, nil
}

// LinkMessage returns the raw message of a link in the namespace with the given ID, without its counters.
func (c *Conn) LinkMessage(namespaceID, index int) ([]byte, error) {
	return c.linkMessage(index, extSkipStats, nl.NewRtAttr(unix.IFLA_TARGET_NETNSID, nl.Uint32Attr(uint32(namespaceID))))
}

// InNamespace is [Conn.Counters] for the namespace at a path. The link is also nil if the namespace no longer exists,
// as after its pod has terminated.
func (c *Conn) InNamespace(path string, index int) (netlink.Link, Counters, error) {
	ns, err := netnamespace.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, Counters{}, nil
	}
	if err != nil {
		return nil, Counters{}, err
	}
	defer ns.Close()
	id, err := c.NamespaceID(ns)
	if err != nil {
		return nil, Counters{}, err
	}
	return c.Counters(id, index)
}

// VFCounters returns the counters of all VFs of a PF, by VF index, with one request. If the PF's driver keeps no
// counters, the kernel reports zeros, just as for VFs without traffic.
func (c *Conn) VFCounters(pfIndex int) (map[int]Counters, error) {
	msg, err := c.linkMessage(pfIndex, extVF)
	if err != nil {
		return nil, fmt.Errorf("read the VFs' counters of link %d: %w", pfIndex, err)
	}
	return parseVFCounters(msg)
}

func parseVFCounters(msg []byte) (map[int]Counters, error) { return ParseVFs(msg, parseVFStats) }

// parseVFStats decodes the counters of one VF (IFLA_VF_STATS).
func parseVFStats(attrs []syscall.NetlinkRouteAttr) (counters Counters, err error) {
	for _, a := range attrs {
		if a.Attr.Type != nl.IFLA_VF_STATS {
			continue
		}
		stats, err := Attributes(a.Value)
		if err != nil {
			return Counters{}, err
		}
		fields := map[uint16]*uint64{
			vfRxBytes: &counters.RxBytes, vfRxPackets: &counters.RxPackets, vfRxDropped: &counters.RxDropped,
			vfTxBytes: &counters.TxBytes, vfTxPackets: &counters.TxPackets, vfTxDropped: &counters.TxDropped,
		}
		for _, s := range stats {
			if field := fields[s.Attr.Type]; field != nil && len(s.Value) >= 8 {
				*field = nl.NativeEndian().Uint64(s.Value)
			}
		}
	}
	return counters, nil
}
