// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// searchTTL is how long the result of a full search stays valid. It expires because the host gets no event when an
// interface moves from an unreachable namespace directly into a pod.
const searchTTL = time.Minute

// stackedLinks caches which unprepared VFs have interfaces stacked on them in other network namespaces. A search gets
// slower with the number of pods, so it runs for all VFs after a scan, not while a claim waits.
//
// A result is valid until the VF's next link event: the kernel sends one whenever an upper interface is added or
// removed in any namespace (NETDEV_CHANGEUPPER in rtnetlink_event). There is no event when an unreachable namespace
// gets a name, and all unnamed namespaces are unreachable without host PIDs. Newly named namespaces are therefore
// searched after the next scan, or by a claim that arrives earlier.
type stackedLinks struct {
	mu sync.Mutex // guards the fields below; the maps are keyed by interface index
	// shared is true for interfaces that have, or may have, a stacked interface. The map is nil while there is no event
	// subscription.
	shared map[int]bool
	// steady is true for interfaces that the last scan published, and false for those with an event since that scan
	// began. The map is nil if an event may have been missed.
	steady map[int]bool
	// searched lists the named namespaces that shared covers. The slice is replaced, never modified.
	searched []netnamespace.ID
	// searchedAt is the time of the last search for all interfaces.
	searchedAt time.Time
}

// reset clears the cache when the event subscription starts or ends.
func (s *stackedLinks) reset(receiving bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared = nil
	s.steady = nil
	if receiving {
		s.shared = map[int]bool{}
	}
}

// begin must be called before the scan, not just before the search. Either the scan or the search then sees an
// interface that is moving out of the host network namespace.
func (s *stackedLinks) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shared != nil {
		s.steady = map[int]bool{}
	}
}

// addPublished records an interface that has no upper interface on the host.
func (s *stackedLinks) addPublished(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, changed := s.steady[index]; !changed && s.steady != nil {
		s.steady[index] = true
	}
}

// forget invalidates the result for an interface. Call it for each link event.
func (s *stackedLinks) forget(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.shared, index)
	if s.steady != nil {
		s.steady[index] = false
	}
}

// unknown returns the interfaces that need a search. If there are none, it returns the namespaces that have already
// been searched.
func (s *stackedLinks) unknown() (indexes []int, searched []netnamespace.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due := time.Since(s.searchedAt) >= searchTTL
	for index, steady := range s.steady {
		if _, known := s.shared[index]; steady && (!known || due) {
			indexes = append(indexes, index)
		}
	}
	if len(indexes) > 0 {
		if due {
			s.searchedAt = time.Now()
		}
		return indexes, nil
	}
	return nil, s.searched
}

// knowsAny reports whether the cache would let any claim skip a search.
func (s *stackedLinks) knowsAny() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, isShared := range s.shared {
		if !isShared {
			return true
		}
	}
	return false
}

// learn stores the result of a search, for the cached interfaces and for those in indexes that have had no event. After
// an incomplete search, each claim must run its own search until [searchTTL] expires.
func (s *stackedLinks) learn(indexes []int, searched []netnamespace.ID, found map[int]string, whole bool) {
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

// unsharedIn returns the namespaces that are known to have nothing stacked on the interface. ok is false if nothing is
// known.
func (s *stackedLinks) unsharedIn(index int) (searched []netnamespace.ID, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if shared, known := s.shared[index]; shared || !known {
		return nil, false
	}
	return s.searched, true
}

// searchStackedLinks searches other namespaces for interfaces stacked on the VFs that the last scan published, unless
// the result is cached.
func (m *Manager) searchStackedLinks(ctx context.Context) {
	indexes, searched := m.stackedLinks.unknown()
	if len(indexes) == 0 && !m.stackedLinks.knowsAny() {
		return
	}
	named, err := m.kernel.Namespaces()
	if err == nil && len(indexes) == 0 && containsAll(searched, named) {
		m.stackedLinks.learn(nil, named, nil, true) // the ID of a deleted namespace can be reused
		return
	}
	var found map[int]string
	if err == nil {
		found, err = m.kernel.Shared(ctx, searched)
	}
	if err != nil {
		m.log.Debug("Cannot scan for links that pods stacked on free VFs; Prepare checks each VF instead", "error", err)
	}
	m.stackedLinks.learn(indexes, named, found, err == nil)
}

// checkUnshared returns an error that names an interface in another namespace that is stacked on this one, if there is
// any.
func (m *Manager) checkUnshared(ctx context.Context, index int) error {
	searched, known := m.stackedLinks.unsharedIn(index)
	if known {
		if named, err := m.kernel.Namespaces(); err == nil && containsAll(searched, named) {
			return nil
		}
	}
	return m.kernel.CheckUnshared(ctx, index, searched)
}

func containsAll(all, some []netnamespace.ID) bool {
	for _, id := range some {
		if !slices.Contains(all, id) {
			return false
		}
	}
	return true
}
