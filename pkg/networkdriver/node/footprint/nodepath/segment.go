// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// subinterface is a prepared device that can have a path from its node.
type subinterface interface {
	// Lower returns the host's interface directly below the device, or nil if it is gone or unknown.
	Lower(*rtlink.Conn, *types.Attachment) (netlink.Link, error)
}

// segment is a parent or a VLAN interface, with the pods on it.
type segment struct {
	lower netlink.Link
	// kind is macvlan or ipvlan. The kernel allows only one of them on an interface.
	kind   string
	addrs  []netlink.Addr
	needed hostnet.Needed
	pods   []*pod
	// held are the destinations of present routes whose pods the agent has not found yet. They stay as they are.
	held []netip.Addr
}

// segments maps the index of a lower interface to its segment.
type segments map[int]*segment

// ofPod returns the segment of a device that is in its pod, or nil if there is none.
func (all segments) ofPod(h *rtlink.Conn, p *pod) (*segment, error) {
	device, ok := p.PreparedDevice.(subinterface)
	if !ok {
		return nil, nil
	}
	lower, err := device.Lower(h, p.Attachment)
	if lower == nil {
		return nil, err
	}
	return all.on(h, lower, p.Manager.String())
}

// ofRoute returns the segment that a route leads to, or nil if the route is not on a link of this package.
func (all segments) ofRoute(h *rtlink.Conn, r netlink.Route) (*segment, error) {
	if r.LinkIndex == 0 {
		return nil, nil
	}
	link, err := h.ByIndex(r.LinkIndex)
	if link == nil || link.Attrs().Alias != linkAlias {
		return nil, err
	}
	lower, err := h.ByIndex(link.Attrs().ParentIndex)
	if lower == nil {
		return nil, err
	}
	return all.on(h, lower, link.Type())
}

// on returns the segment of a lower interface, and adds it if it is new.
func (all segments) on(h *rtlink.Conn, lower netlink.Link, kind string) (*segment, error) {
	index := lower.Attrs().Index
	if s := all[index]; s != nil {
		return s, nil
	}
	addrs, err := h.Addrs(index)
	if err != nil {
		return nil, err
	}
	needed, err := hostnet.ReadNeeded(h, []int{index})
	if err != nil {
		return nil, err
	}
	all[index] = &segment{lower: lower, kind: kind, addrs: addrs, needed: needed}
	return all[index], nil
}

// isIsolatedVLAN reports whether the lower interface is like those that the agent creates for a VLAN. An address would
// be of no use there, because they have neither ARP nor IPv6.
func (s *segment) isIsolatedVLAN() bool {
	return s.lower.Type() == "vlan" && s.lower.Attrs().RawFlags&unix.IFF_NOARP != 0
}

// destinations returns the addresses that the node routes through the segment's link.
func (s *segment) destinations() []netip.Addr {
	addrs := slices.Clone(s.held)
	for _, p := range s.pods {
		for _, path := range p.paths {
			addrs = append(addrs, path.to)
		}
	}
	return addrs
}

// routesTo reports whether one of the segment's destinations passes the test.
func (s *segment) routesTo(test func(netip.Addr) bool) bool {
	return slices.ContainsFunc(s.destinations(), test)
}

// sourcesFor returns the node's addresses that share a subnet with the pod's, in the view of both. It omits secondary
// addresses, which often move between nodes. In IPv6, the same flag marks temporary addresses.
func (s *segment) sourcesFor(pod netip.Prefix) []netip.Addr {
	var preferred, deprecated []netip.Addr
	for _, a := range s.addrs {
		switch own, _ := netipx.FromStdIPNet(a.IPNet); {
		case !own.Contains(pod.Addr()), !pod.Contains(own.Addr()):
		case a.Flags&(unix.IFA_F_SECONDARY|unix.IFA_F_TENTATIVE) != 0:
		case a.Flags&unix.IFA_F_DEPRECATED != 0:
			deprecated = append(deprecated, own.Addr())
		default:
			preferred = append(preferred, own.Addr())
		}
	}
	return append(preferred, deprecated...)
}
