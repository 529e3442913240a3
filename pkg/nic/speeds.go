// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import "sync"

// Speeds remembers the highest speed of each link since the program started, under a key that the caller chooses. That
// speed describes the NIC even while its link is briefly down or slower than it should be.
type Speeds struct {
	mu      sync.Mutex // guards fastest
	fastest map[string]int
}

// Observe records the current speed in Mbit/s, or 0 if it is unknown, and returns the highest speed so far.
func (s *Speeds) Observe(key string, mbit int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fastest == nil {
		s.fastest = map[string]int{}
	}
	s.fastest[key] = max(s.fastest[key], mbit)
	return s.fastest[key]
}
