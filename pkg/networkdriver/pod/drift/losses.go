// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A survey also finds the addresses and routes that have vanished from interfaces in pods. It restores only those that
// the kernel dropped because the link went down, or that Cilium has overwritten, since pods also move and delete them
// on purpose. It knows of a link that was down by its memory, so it merely reports what happened while the agent was
// stopped.
//
// For example, net1 has routes to 10.1.0.0/16 and 10.2.0.0/16:
//
//  1. The pod deletes the first route. The next scan finds that the link has stayed up, so it notes the route in the
//     link's history as removed, and only reports it.
//  2. The pod sets net1 down and up, and the kernel drops the second route. The next scan sets wasDown in the history.
//  3. [Survey.RestoreLoss] adds the route to 10.2.0.0/16 again. It leaves out the route that the pod has removed.

// historyLifetime is how long the history of a link outlasts the last scan that had the link.
const historyLifetime = 5 * time.Minute

// history is what the last examination has found out about a link.
type history struct {
	at    moment
	state linkState
	// wasDown stays true until the link is restored. It is also set if Cilium has overwritten a route of the link.
	wasDown bool
	// removed names what the link lacked without having been down.
	removed sets.Set[string]

	// version counts the writes, and used is the time of the last write or scan.
	version int
	used    time.Time
}

// Attached starts the history of a link that has just been configured.
func (s *Survey) Attached(m *links.Mover, a *types.Attachment) {
	host, err := m.OpenHost()
	if err != nil {
		return
	}
	defer host.Close()
	ns, err := netnamespace.Open(a.NetNS)
	if err != nil {
		return
	}
	defer ns.Close()
	if state, err := readLinkState(host, ns, a.IfIndex); err == nil {
		s.losses.store(a, history{at: s.events.now(), state: state})
	}
}

// RestoreLoss makes one attempt to add what the kernel has dropped from the device's link. It returns what remains
// lost.
func (s *Survey) RestoreLoss(m *links.Mover, p types.Prepared) types.Loss {
	var found shortfall
	err := m.WithPod(p.Attachment.NetNS, func(host, pod *nic.Place) (err error) {
		var h history
		found, h, err = s.compare(m, host, pod, p)
		if err != nil || !h.wasDown || !h.state.up {
			return err
		}
		failure := restoreDropped(m, p, found, h.removed)
		m.Logger().Info("Restoring what an interface in a pod has lost to the kernel or to Cilium",
			"device", p.Device.IfName(), "netns", p.Attachment.NetNS, "error", failure)
		h.wasDown = false
		s.losses.store(p.Attachment, h)
		found, _, err = s.compare(m, host, pod, p)
		return err
	})
	if err != nil {
		return p.Attachment.Loss // A failed read changes nothing.
	}
	return found.loss()
}

// compare compares a link with its configuration, and continues its history.
func (s *Survey) compare(m *links.Mover, host, pod *nic.Place, p types.Prepared) (shortfall, history, error) {
	h := s.losses.of(p.Attachment)
	missing, err := m.Router().FindShortfall(pod, p)
	if err != nil {
		return shortfall{}, h, err
	}
	// The link and the events come last, so that they show each time that the link was down before the comparison.
	state, err := readLinkState(host, pod.NS, p.Attachment.IfIndex)
	if err != nil {
		return shortfall{}, h, err
	}
	if state.hasMaster && p.Config.LinkSettings().VRF.Name == "" {
		missing = routing.Shortfall{} // The pod has made it a port, and has taken over its configuration.
	}
	found := shortfall{Shortfall: missing, name: p.Attachment.IfName, down: !state.up}
	next := h
	next.at = s.events.now()
	next.state = state
	next.wasDown = h.wasDown || !state.up || (h.at != 0 && s.wasDownSince(h, state))
	if !next.wasDown {
		next.removed = found.Names().Delete(found.Overwritten)
		next.wasDown = found.Overwritten != ""
	}
	s.losses.replace(p.Attachment, h, next)
	return found, next, nil
}

func (s *Survey) wasDownSince(earlier history, now linkState) bool {
	down, certain := s.events.wentDownSince(earlier.at, now.link)
	return down || !earlier.state.up || (!certain && now.seemsCycledSince(earlier.state))
}

// histories holds the history of each link. The zero value is empty.
type histories struct {
	mu    sync.Mutex // guards links
	links map[linkInPod]history
}

func (l *histories) of(a *types.Attachment) history {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.links[linkInPod{a.NetNS, a.IfIndex}]
}

func (l *histories) store(a *types.Attachment, h history) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storeLocked(a, h)
}

// replace does nothing if an attach or a restore has stored a history during a slow read.
func (l *histories) replace(a *types.Attachment, before, h history) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.links[linkInPod{a.NetNS, a.IfIndex}].version == before.version {
		l.storeLocked(a, h)
	}
}

func (l *histories) storeLocked(a *types.Attachment, h history) {
	if l.links == nil {
		l.links = map[linkInPod]history{}
	}
	link := linkInPod{a.NetNS, a.IfIndex}
	h.used = time.Now()
	h.version = l.links[link].version + 1
	l.links[link] = h
}

// keep forgets the links that no device has had for some time, and returns the others.
func (l *histories) keep(devices []Subject) map[linkInNamespace]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	kept := make(map[linkInNamespace]bool, len(l.links))
	for i := range devices {
		if a := devices[i].Attachment; a != nil {
			if h, found := l.links[linkInPod{a.NetNS, a.IfIndex}]; found {
				h.used = now
				l.links[linkInPod{a.NetNS, a.IfIndex}] = h
			}
		}
	}
	maps.DeleteFunc(l.links, func(_ linkInPod, h history) bool { return now.Sub(h.used) > historyLifetime })
	for _, h := range l.links {
		kept[h.state.link] = true
	}
	return kept
}
