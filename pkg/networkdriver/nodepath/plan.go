// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nodepath

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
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
}

// pod is one device of a pod, with what a pass has found.
type pod struct {
	*tables.DRAAllocation
	paths    []path
	problems []error
}

// path leads to an address of a pod. from are the node's addresses in its subnet, and the first is the default source.
type path struct {
	to   netip.Addr
	from []netip.Addr
}

func (p *pod) report(err error) { p.problems = append(p.problems, err) }

// wantsPath includes a device that a restarted agent has not found in its pod yet, so that its routes stay.
func wantsPath(row *tables.DRAAllocation) bool {
	return row.Config.Joined != nil && row.Config.Joined.ReachableFromNode && !row.State.Releasing() &&
		(row.Attachment != nil || len(row.FormerIPs) > 0)
}

// addresses returns those that the network has given the pod, and that the pod has. The list in the row is not enough,
// because it can come from the claim's status while the pod has no lease.
func (p *pod) addresses() (addrs []netip.Prefix) {
	found := cmp.Or(p.Attachment, &types.Attachment{IPs: p.FormerIPs})
	for _, a := range ptr.Deref(p.Config.InPod(), types.Network{}).Addresses {
		if a.Addr().IsGlobalUnicast() && slices.Contains(found.IPs, a.String()) {
			addrs = append(addrs, a)
		}
	}
	return append(addrs, p.Config.AdvertisedIn(found)...)
}

// plan decides on the pods' paths, and returns their segments by the index of the lower interface.
func (k *Keeper) plan(h *rtlink.Conn, pods []*pod, present routes) (map[int]*segment, error) {
	segments, taken := map[int]*segment{}, map[netip.Addr]bool{}
	for _, p := range pods {
		s, err := segmentOf(h, p, segments)
		if err != nil {
			return nil, err
		}
		if s == nil {
			p.report(problem.Errorf("the agent cannot find the parent of the pod's interface").Fix("recreate the pod"))
			continue
		}
		s.pods = append(s.pods, p)
		for _, a := range p.addresses() {
			if _, isRouted := present[a.Addr()]; p.Attachment == nil && !isRouted {
				continue
			}
			from := s.sourcesFor(a)
			if err := k.refusal(s, p, a.Addr(), len(from) > 0, taken[a.Addr()]); err != nil {
				p.report(fmt.Errorf("the node does not route %s: %w", a.Addr(), err))
				continue
			}
			p.paths, taken[a.Addr()] = append(p.paths, path{a.Addr(), from}), true
		}
	}
	return segments, nil
}

// segmentOf returns the pod's segment, and adds it to the map if it is new. It returns nil if there is none.
func segmentOf(h *rtlink.Conn, p *pod, segments map[int]*segment) (*segment, error) {
	device, ok := p.PreparedDevice.(subinterface)
	if !ok {
		return nil, nil
	}
	lower, err := device.Lower(h, p.Attachment)
	if lower == nil {
		return nil, err
	}
	index := lower.Attrs().Index
	if segments[index] == nil {
		s := &segment{lower: lower, kind: p.Manager.String()}
		if s.addrs, err = h.Addrs(index); err == nil {
			s.needed, err = hostnet.ReadNeeded(h, []int{index})
		}
		segments[index] = s
	}
	return segments[index], err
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

// refusal returns why the node must not or cannot route an address to the pod.
func (k *Keeper) refusal(s *segment, p *pod, to netip.Addr, hasSource, isTaken bool) error {
	const another = "give the pod another address"
	switch name, why := s.lower.Attrs().Name, s.needed.Why(to); {
	case why != "":
		return problem.Errorf("that address %s", why).Fix(another)
	case !hasSource:
		return problem.Errorf("it has no address in that subnet on %s", name).
			Fix("give it one, or remove the network's spec.reachableFromNode")
	case isTaken, p.Probe.Conflicts != "":
		return problem.Errorf("another host or pod uses an address of the pod").Fix(another)
	case p.Attachment != nil && p.Attachment.Moved:
		return problem.Errorf("the pod has moved its interface into another network namespace").
			Fix("leave the interface in the pod's own")
	// ipvlan delivers the pod's replies through the parent, which is not where the route to the pod leads.
	case s.kind == types.DeviceManagerTypeIPvlan.String() && to.Is4() && k.hasStrictFilter(name):
		return problem.Errorf("the strict rp_filter of %s would drop the replies of an ipvlan pod", name).
			Fix("on the node, run: sysctl net/ipv4/conf/%s/rp_filter=2", name)
	}
	return nil
}

// hasStrictFilter takes the higher of two values, as the kernel does.
func (k *Keeper) hasStrictFilter(ifName string) bool {
	read := func(name string) string {
		value, _ := os.ReadFile(filepath.Join(k.Sysctls, "ipv4/conf", name, "rp_filter")) // The interface may be gone.
		return strings.TrimSpace(string(value))
	}
	return max(read("all"), read(ifName)) == "1"
}

// routesTo reports whether the segment has a path to an address that passes the test.
func (s *segment) routesTo(test func(netip.Addr) bool) bool {
	return slices.ContainsFunc(s.pods, func(p *pod) bool {
		return slices.ContainsFunc(p.paths, func(path path) bool { return test(path.to) })
	})
}
