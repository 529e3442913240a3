// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Subject is a device that a [Survey] examines.
type Subject struct {
	types.Prepared
	// Revision differs whenever the rest does.
	Revision any
	// IsConfigured is true if the device has a completely configured interface in its pod.
	IsConfigured bool
}

// Finding is what a [Survey] knows about one device.
type Finding struct {
	// InPod is true if the link is where its attachment says. Otherwise, only [links.Mover.Locate] can tell where it
	// is.
	InPod bool
	// Drift is the result of [links.Mover.RouteDrift].
	Drift error
	// NeedsRestore is true if the device needs [Survey.RestoreLoss]: its link has been down and is up again, or lacks
	// something else than its attachment says.
	NeedsRestore bool
	// IsOutdated is true if the link has another MAC address or other learned addresses than its attachment.
	IsOutdated bool
}

// Survey examines the links in pods for the periodic scan. A link that has passed costs no request until the kernel
// reports a change in its pod, or until the node changes in a way that the pod's routes follow. If events are lost or
// unavailable, a survey examines every pod. The zero value is ready to use, and gets no events.
type Survey struct {
	events podEvents
	losses histories
	reads  podReads[verdict]

	mu     sync.Mutex // serializes the scans, and guards the fields below
	passed map[linkInPod]pass
	// ranges are those with which the links have passed.
	ranges *clusterranges.List
	// node was read at nodeRead, in the given period.
	node       nodeState
	nodeRead   moment
	nodePeriod time.Time
}

type linkInPod struct {
	netns string
	index int
}

// pass holds the conditions under which a link was last found to be right.
type pass struct {
	at        moment
	revision  any
	namespace int
	inPod     bool
	// node is nil unless the pod's routes follow the node's addresses.
	node *nodeState
}

// nodeState is what the routes of pods with subinterfaces depend on.
type nodeState struct {
	addresses string
	// period is zero unless the node has a subinterface of its own.
	period time.Time
}

// verdict is the result of reading one link's pod.
type verdict struct {
	drift        error
	needsRestore bool
	isOutdated   bool
	// pass is nil unless the link was read completely and needs nothing.
	pass *pass
}

// FollowPods subscribes to the kernel's events, until stop is called.
func (s *Survey) FollowPods(m *links.Mover) (stop func()) {
	s.events.listen(m)
	return func() { s.events.listen(nil) }
}

// LastChange returns a positive number that grows whenever the host network namespace, or the pod's at the path, may
// have changed. With an empty path it is for the host alone. Changes in other pods with devices do not count.
func (s *Survey) LastChange(netns string) uint64 { return uint64(s.events.lastChange(netns)) }

// Examine returns a finding for each device. A device that it cannot read gets the zero Finding. The drift of
// a pod that is slow to read comes with a later call.
func (s *Survey) Examine(m *links.Mover, devices []Subject) []Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.events.beginScan()
	findings := make([]Finding, len(devices))
	before := s.passed
	s.passed = make(map[linkInPod]pass, len(before))
	if ranges := m.Router().FoundRanges(); ranges != s.ranges {
		s.ranges = ranges
		before = nil
	}
	var host *nic.Place
	openHost := sync.OnceValue(func() (err error) {
		host, err = m.OpenHost()
		return err
	})
	if len(devices) > 0 && s.isNodeOutdated() {
		if openHost() != nil || s.readNode(host, now) != nil {
			s.node = nodeState{} // It differs from every state that was read, so its pods are examined.
		}
	}
	reads := map[linkInPod]func() verdict{}
	places := map[linkInPod]int{}
	followed := map[string]int{}
	crowded := map[string]func() bool{}
	for i := range devices {
		d := &devices[i]
		if d.Attachment == nil || d.Attachment.Moved {
			continue
		}
		link := linkInPod{d.Attachment.NetNS, d.Attachment.DeviceIndex()}
		if last, found := before[link]; found && s.stillPasses(last, d) {
			findings[i].InPod = true
			s.passed[link] = last
			followed[link.netns] = last.namespace
			continue
		}
		if d.Device.Link().IsZero() || openHost() != nil {
			continue
		}
		current := pass{at: now, revision: d.Revision, node: new(s.node)}
		current.namespace, current.inPod = findInPod(host, d.Attachment, d.Device.Link())
		findings[i].InPod = current.inPod
		if current.inPod {
			followed[link.netns] = current.namespace
		}
		if crowded[link.netns] == nil {
			crowded[link.netns] = sync.OnceValue(func() bool { return isCrowded(m, link.netns) })
		}
		isPodCrowded := crowded[link.netns]
		reads[link] = func() verdict {
			if isPodCrowded() {
				return glanceAt(m, *d)
			}
			return s.read(m, *d, current)
		}
		places[link] = i
	}
	if host != nil {
		host.Close()
	}
	for link, v := range s.reads.run(reads) {
		found := &findings[places[link]]
		found.Drift = v.drift
		found.NeedsRestore = v.needsRestore
		found.IsOutdated = v.isOutdated
		if v.pass != nil && v.pass.inPod {
			s.passed[link] = *v.pass
		}
	}
	s.events.follow(followed, now)
	s.events.forgetDownsExcept(s.losses.keep(devices), now)
	return findings
}

func (s *Survey) stillPasses(last pass, d *Subject) bool {
	return last.revision == d.Revision && !s.events.changedSince(last.at, last.namespace) &&
		(last.node == nil || *last.node == s.node)
}

// read enters a link's pod. The search for misplaced links deals with one that cannot be read.
func (s *Survey) read(m *links.Mover, d Subject, current pass) (v verdict) {
	err := m.WithPod(d.Attachment.NetNS, func(host, pod *nic.Place) (err error) {
		if current.inPod {
			v.isOutdated, err = m.IsOutdated(pod, d.Prepared)
			if err != nil {
				return err
			}
		}
		if d.Config.AllocateOnly {
			current.node = nil
			return nil
		}
		routes, routesErr := m.Router().CheckPrimary(host, pod, d.Device.Link().Kind, d.Attachment.IfIndex)
		if routes.IsOutdated {
			v.drift = m.OutdatedRoutes(d.Device, d.Attachment)
		}
		if !routes.FollowsNode {
			current.node = nil
		}
		if d.IsConfigured {
			found, h, err := s.compare(m, host, pod, d.Prepared)
			if err != nil {
				return err
			}
			v.needsRestore = (h.wasDown && h.state.up) || found.loss() != d.Attachment.Loss
		}
		return routesErr
	})
	if err == nil && v.drift == nil && !v.needsRestore && !v.isOutdated {
		v.pass = &current
	}
	return v
}

func (s *Survey) isNodeOutdated() bool {
	return s.node == nodeState{} || s.events.addressChangedSince(s.nodeRead) ||
		!s.nodePeriod.Equal(time.Now().Truncate(routing.RecheckInterval))
}

// readNode omits lifetimes, flags and link-local addresses, which the kernel changes by itself and on which the routes
// through eth0 do not depend.
func (s *Survey) readNode(host *nic.Place, now moment) error {
	addrs, err := host.Addrs(0)
	if err != nil {
		return err
	}
	list := []byte("addresses:")
	for _, a := range addrs {
		if a.IP.IsGlobalUnicast() {
			list = fmt.Appendln(list, a.LinkIndex, a.IPNet)
		}
	}
	node := nodeState{string(list), s.node.period}
	period := time.Now().Truncate(routing.RecheckInterval)
	if node != s.node || !period.Equal(s.nodePeriod) {
		all, err := host.List()
		if err != nil {
			return err
		}
		node.period = (time.Time{})
		if slices.ContainsFunc(all, isOwnSubinterface) {
			node.period = period
		}
	}
	s.node = node
	s.nodeRead = now
	s.nodePeriod = period
	return nil
}

func isOwnSubinterface(l netlink.Link) bool {
	return routing.IsSubinterface(l.Type()) && l.Attrs().Flags&net.FlagUp != 0
}

// findInPod reports whether the attached link has the identity. It does not enter the pod. It returns the host's ID of
// the pod's namespace, and assigns one if necessary, so that the namespace sends events from now on.
func findInPod(host *nic.Place, a *types.Attachment, id nic.Identity) (namespace int, found bool) {
	ns, err := netnamespace.Open(a.NetNS)
	if err != nil {
		return 0, false
	}
	defer ns.Close()
	if ns.ID == host.NS.ID {
		return 0, false
	}
	namespace, err = host.NamespaceID(ns)
	if err != nil {
		return 0, false
	}
	link, _, _ := host.Counters(namespace, a.DeviceIndex())
	return namespace, link != nil && id.Matches(link)
}
