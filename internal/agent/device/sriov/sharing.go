// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/netnamespace"
)

// renewal is how long a search of all namespaces is believed. A link that comes from one that is out of reach, straight into a pod, makes no event here.
const renewal = time.Minute

// sharing is what is known of links that other namespaces have on the interfaces of free VFs. Finding out takes the longer the more pods there are,
// so that it is done after a scan, for all at once, and not while a claim waits. What was found holds until the interface's next event: the kernel
// sends one for each link that is stacked on it or taken off, in whichever namespace (NETDEV_CHANGEUPPER in rtnetlink_event). There is none when
// a namespace that was out of reach, as all nameless ones are without the host's PIDs, gets a name: new names are looked into after the next scan,
// or by a claim that comes before it.
type sharing struct {
	mu sync.Mutex // guards the fields below; the maps are by the interfaces' indexes
	// shared is true for what is or may be, and nil while events are not received.
	shared map[int]bool
	// steady is true for what the last scan has offered, and false for what had an event since that began. It is nil if one may have been missed.
	steady map[int]bool
	// searched are the named namespaces that shared speaks of. It is replaced, never changed.
	searched []netnamespace.ID
	// renewed is when all interfaces were last searched for.
	renewed time.Time
}

// reset forgets all, as events are received from now on or not any more.
func (s *sharing) reset(receiving bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared, s.steady = nil, nil
	if receiving {
		s.shared = map[int]bool{}
	}
}

// begin is for before the scan, not the search: a link that is on its way from the host's namespace to another is seen by one of them.
func (s *sharing) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shared != nil {
		s.steady = map[int]bool{}
	}
}

// offer notes an interface that has no link of the host on it.
func (s *sharing) offer(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, changed := s.steady[index]; !changed && s.steady != nil {
		s.steady[index] = true
	}
}

// forget is for each event of an interface.
func (s *sharing) forget(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.shared, index)
	if s.steady != nil {
		s.steady[index] = false
	}
}

// unknown returns the interfaces of which a search would tell something new. Without any it returns the namespaces that need no other search.
func (s *sharing) unknown() (indexes []int, searched []netnamespace.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := time.Since(s.renewed) >= renewal
	for index, steady := range s.steady {
		if _, known := s.shared[index]; steady && (!known || due) {
			indexes = append(indexes, index)
		}
	}
	if len(indexes) > 0 {
		if due {
			s.renewed = time.Now()
		}
		return indexes, nil
	}
	return nil, s.searched
}

// knowsAny is false where no claim would be spared a search.
func (s *sharing) knowsAny() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(s.shared)), false)
}

// learn takes what a search has found, for the interfaces that were known and for those of indexes that have stayed as they were. One that was not
// whole leaves them to their claims, until the next renewal.
func (s *sharing) learn(indexes []int, searched []netnamespace.ID, found map[int]string, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, index := range indexes {
		if s.steady[index] {
			s.shared[index] = false
		}
	}
	for index, shared := range s.shared {
		s.shared[index] = shared || found[index] != "" || !whole
	}
	s.searched = searched
}

// unsharedIn returns the namespaces that are known to have no link on the interface, and whether anything is known.
func (s *sharing) unsharedIn(index int) (searched []netnamespace.ID, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if shared, known := s.shared[index]; shared || !known {
		return nil, false
	}
	return s.searched, true
}

// lookAhead searches the other namespaces for links on the interfaces that the last scan has offered, as far as that is not known.
func (m *Manager) lookAhead(ctx context.Context) {
	indexes, searched := m.sharing.unknown()
	if len(indexes) == 0 && !m.sharing.knowsAny() {
		return
	}
	named, err := m.kernel.Namespaces()
	if err == nil && len(indexes) == 0 && containsAll(searched, named) {
		m.sharing.learn(nil, named, nil, true) // the ID of one that is gone will be another's
		return
	}
	var found map[int]string
	if err == nil {
		found, err = m.kernel.Shared(ctx, searched)
	}
	if err != nil {
		m.log.Debug("Cannot tell ahead whether pods have links on free VFs, their claims will look", "error", err)
	}
	m.sharing.learn(indexes, named, found, err == nil)
}

// checkUnshared returns an error that names a link of another namespace on the interface.
func (m *Manager) checkUnshared(ctx context.Context, index int) error {
	searched, known := m.sharing.unsharedIn(index)
	if known {
		if named, err := m.kernel.Namespaces(); err == nil && containsAll(searched, named) {
			return nil
		}
	}
	return m.kernel.CheckUnshared(ctx, index, searched)
}

func containsAll(all, some []netnamespace.ID) bool {
	return !slices.ContainsFunc(some, func(id netnamespace.ID) bool { return !slices.Contains(all, id) })
}
