// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// historyLifetime is how long the history of a link outlasts its last examination.
const historyLifetime = 5 * time.Minute

// Losses finds the addresses and routes that have vanished from interfaces in pods. It restores only those that the
// kernel dropped because the link went down, since pods also move and delete them on purpose. It tells the two apart by
// its memory, so it merely reports what happened while the agent was stopped. The zero value is ready to use.
type Losses struct {
	reads podReads[bool]

	mu    sync.Mutex // guards links
	links map[linkInPod]history
}

// history is what the last examination has found out about a link.
type history struct {
	at    time.Time
	state linkState
	// wasDown stays true until the link is restored.
	wasDown bool
	// removed names what the link lacked without having been down.
	removed sets.Set[string]
}

// Attached starts the history of a link that has just been configured.
func (l *Losses) Attached(m *Mover, a *types.Attachment) {
	m.readPod(a.NetNS, func(pod podReader) {
		if state, err := pod.link(a.IfIndex); err == nil {
			l.store(a, history{state: state})
		}
	})
}

// Changed reports for each device whether it needs [Losses.Restore]: its link has been down and is up again, or lacks
// something else than its attachment says. Each device must have a completely configured interface in its pod.
// The result for a pod that is slow to read comes with a later call.
func (l *Losses) Changed(m *Mover, devices []types.Prepared) []bool {
	sockets := &hostSockets{mover: m}
	defer sockets.close()
	reads := map[linkInPod]func() bool{}
	for _, p := range devices {
		reads[linkInPod{p.Attachment.NetNS, p.Attachment.IfIndex}] = func() (changed bool) {
			// The search for misplaced links deals with one that cannot be read.
			sockets.readPod(p.Attachment.NetNS, func(pod podReader) {
				found, h, err := l.examine(m, pod, p)
				changed = err == nil && (h.wasDown && h.state.up || found.loss() != p.Attachment.Loss)
			})
			return changed
		}
	}
	results, changed := l.reads.run(reads), make([]bool, len(devices))
	for i, p := range devices {
		changed[i] = results[linkInPod{p.Attachment.NetNS, p.Attachment.IfIndex}]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.links, func(_ linkInPod, h history) bool { return time.Since(h.at) > historyLifetime })
	return changed
}

// Restore makes one attempt to add what the kernel has dropped from the device's link. It returns what remains lost.
func (l *Losses) Restore(m *Mover, p types.Prepared) types.Loss {
	loss := p.Attachment.Loss // A failed read changes nothing.
	m.readPod(p.Attachment.NetNS, func(pod podReader) {
		found, h, err := l.examine(m, pod, p)
		if err == nil && h.wasDown && h.state.up {
			failure := m.restoreDropped(p, found, h.removed)
			m.log.Info("An interface in a pod was down; restoring what the kernel has dropped",
				"device", p.Device.IfName(), "netns", p.Attachment.NetNS, "error", failure)
			h.wasDown = false
			l.store(p.Attachment, h)
			found, _, err = l.examine(m, pod, p)
		}
		if err == nil {
			loss = found.loss()
		}
	})
	return loss
}

// examine compares a link with its configuration, and continues its history.
func (l *Losses) examine(m *Mover, pod podReader, p types.Prepared) (shortfall, history, error) {
	link := linkInPod{p.Attachment.NetNS, p.Attachment.IfIndex}
	l.mu.Lock()
	h, known := l.links[link]
	l.mu.Unlock()
	found, err := m.findShortfall(pod, p)
	if err != nil {
		return found, h, err
	}
	// The link comes last, so that its state shows each time that it was down before the comparison.
	state, err := pod.link(p.Attachment.IfIndex)
	if err != nil {
		return found, h, err
	}
	if state.hasMaster && p.Config.LinkSettings().VRF.Name == "" {
		found = shortfall{} // The pod has made it a port, and has taken over its configuration.
	}
	found.name, found.down = p.Attachment.IfName, !state.up
	h.wasDown, h.state = h.wasDown || !state.up || known && state.wasDownSince(h.state), state
	if !h.wasDown {
		h.removed = found.names()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.links[link].at.Equal(h.at) { // A slow read must not overwrite what an attach or a restore has stored meanwhile.
		l.storeLocked(link, h)
	}
	return found, h, nil
}

func (l *Losses) store(a *types.Attachment, h history) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storeLocked(linkInPod{a.NetNS, a.IfIndex}, h)
}

func (l *Losses) storeLocked(link linkInPod, h history) {
	if l.links == nil {
		l.links = map[linkInPod]history{}
	}
	h.at = time.Now()
	l.links[link] = h
}
