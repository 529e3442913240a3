// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// pod is one device of a pod, with what a pass has found.
type pod struct {
	*tables.DRAAllocation
	paths    []path
	problems []error
	// isDecided is true if the pass knew enough to find all problems.
	isDecided bool
}

// path leads to an address of a pod. from are the node's addresses in its subnet, and the first is the default source.
type path struct {
	to   netip.Addr
	from []netip.Addr
}

func (p *pod) report(err error) { p.problems = append(p.problems, err) }

// remark describes the problems, or returns "".
func (p *pod) remark() string {
	if len(p.problems) == 0 {
		return ""
	}
	causes := make([]string, len(p.problems))
	for i, err := range p.problems {
		causes[i] = err.Error()
	}
	return "network " + p.Config.Network + " has reachableFromNode, but " + problem.Join(causes)
}

// addresses returns those that the network has given the pod, and that the pod has. The list in the row is not enough,
// because it can come from the claim's status while the pod has no lease.
func (p *pod) addresses() (addrs []netip.Prefix) {
	for _, a := range ptr.Deref(p.Config.InPod(), types.Network{}).Addresses {
		if a.Addr().IsGlobalUnicast() && slices.Contains(p.Attachment.IPs, a.String()) {
			addrs = append(addrs, a)
		}
	}
	return append(addrs, p.Config.AdvertisedIn(p.Attachment)...)
}

// plan decides on the pods' paths, and returns their segments.
func (r *Reconciler) plan(h *rtlink.Conn, pods []*pod, present routes, isComplete bool) (segments, error) {
	all := segments{}
	taken := map[netip.Addr]bool{}
	undecided := r.undecided(pods, present, isComplete)
	for _, p := range pods {
		if p.Attachment == nil || p.State.Releasing() {
			continue
		}
		if p.Attachment.Moved {
			p.report(problem.Errorf("the pod has moved its interface into another network namespace").
				Fix("leave the interface in the pod's own"))
			continue
		}
		s, err := all.ofPod(h, p)
		if err != nil {
			return nil, err
		}
		if s == nil {
			p.report(problem.Errorf("the agent cannot find the parent of the pod's interface").Fix("recreate the pod"))
			continue
		}
		s.pods = append(s.pods, p)
		r.planPaths(s, p, present, taken)
	}
	for _, to := range undecided {
		s, err := all.ofRoute(h, present[to])
		if err != nil {
			return nil, err
		}
		if s != nil && !taken[to] {
			s.held = append(s.held, to)
		}
	}
	return all, nil
}

// planPaths decides on the paths of one pod, and adds their destinations to taken.
func (r *Reconciler) planPaths(s *segment, p *pod, present routes, taken map[netip.Addr]bool) {
	for _, a := range p.addresses() {
		to := a.Addr()
		from := s.sourcesFor(a)
		_, isRouted := present[to]
		switch err := r.refusal(s, p, to, len(from) > 0, taken[to]); {
		case err != nil:
			p.report(fmt.Errorf("the node does not route %s: %w", to, err))
		case isRouted || !p.AwaitsProbe():
			p.paths = append(p.paths, path{to, from})
			taken[to] = true
			r.accounted[to] = true
		case p.Probe.Skipped != "":
			p.report(fmt.Errorf("the node does not route %s until the pod can probe its addresses: %s",
				to, p.Probe.Skipped))
		}
	}
}

// refusal returns why the node must not or cannot route an address to the pod.
func (r *Reconciler) refusal(s *segment, p *pod, to netip.Addr, hasSource, isTaken bool) error {
	const another = "give the pod another address"
	name := s.lower.Attrs().Name
	why := s.needed.Why(to)
	switch {
	case why != "":
		return problem.Errorf("that address %s", why).Fix(another)
	case !hasSource && s.isIsolatedVLAN():
		return problem.Errorf("it has no address in that subnet on %s, which keeps the node out of the VLAN", name).
			Fix("delete this node's pods in the VLAN and create the VLAN's interface with an address in the node's " +
				"own network configuration, or remove the network's spec.reachableFromNode")
	case !hasSource:
		return problem.Errorf("it has no address in that subnet on %s", name).
			Fix("give it one, or remove the network's spec.reachableFromNode")
	case isTaken:
		return problem.Errorf("another pod of the node has that address").Fix(another)
	case p.Probe.Conflicts != "":
		return problem.Errorf("another host or pod uses an address of the pod").Fix(another)
	// ipvlan delivers the pod's replies through the parent, which is not where the route to the pod leads.
	case s.kind == types.DeviceManagerTypeIPvlan.String() && to.Is4() && r.hasStrictFilter(name):
		return problem.Errorf("the strict rp_filter of %s would drop the replies of an ipvlan pod", name).
			Fix("on the node, run: sysctl net/ipv4/conf/%s/rp_filter=2", name)
	}
	return nil
}

// hasStrictFilter takes the higher of two values, as the kernel does.
func (r *Reconciler) hasStrictFilter(ifName string) bool {
	read := func(name string) string {
		value, _ := os.ReadFile(filepath.Join(r.Sysctls, "ipv4/conf", name, "rp_filter")) // The interface may be gone.
		return strings.TrimSpace(string(value))
	}
	return max(read("all"), read(ifName)) == "1"
}
