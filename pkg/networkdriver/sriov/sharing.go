// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"sync"
)

// sharing is what is known of links that other namespaces have on the interfaces of free VFs. Finding out takes the longer the more pods there are,
// so that it is done after a scan, for all at once, and not while a claim waits. What was found holds until the interface's next event: the kernel
// sends one for each link that is stacked on it or taken off, in whichever namespace (NETDEV_CHANGEUPPER in rtnetlink_event).
type sharing struct {
	mu sync.Mutex // guards the fields below, which are by the interfaces' indexes
	// shared is true for what is or may be, and nil while events are not received.
	shared map[int]bool
	// steady is true for what the last scan has offered, and false for what had an event since that began. It is nil if one may have been missed.
	steady map[int]bool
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

// unknown returns the interfaces of which a search would tell something new.
func (s *sharing) unknown() (indexes []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index, steady := range s.steady {
		if _, known := s.shared[index]; steady && !known {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

// learn takes what a search has found for those of the interfaces that have stayed as they were. One that was not whole leaves them to their
// claims, and is not repeated at every scan.
func (s *sharing) learn(indexes []int, found map[int]string, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, index := range indexes {
		if s.steady[index] {
			s.shared[index] = found[index] != "" || !whole
		}
	}
}

// isUnshared is false also where it is not known.
func (s *sharing) isUnshared(index int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	shared, known := s.shared[index]
	return known && !shared
}

// lookAhead searches the other namespaces for links on the interfaces that the last scan has offered, unless that is known of all.
func (m *Manager) lookAhead(ctx context.Context) {
	indexes := m.sharing.unknown()
	if len(indexes) == 0 {
		return
	}
	found, err := m.kernel.Shared(ctx, indexes)
	if err != nil {
		m.log.Debug("Cannot tell ahead whether pods have links on free VFs, their claims will look", "error", err)
	}
	m.sharing.learn(indexes, found, err == nil)
}
