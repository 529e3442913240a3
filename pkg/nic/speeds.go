// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import "sync"

// Speeds remember how fast links were at most since the program was started, by what the caller knows them by: the speed of a link that is
// down for a moment, or slower than it should be, is still what the NIC is for.
type Speeds struct {
	mu      sync.Mutex // guards fastest
	fastest map[string]int
}

// Observe notes the present speed in Mbit/s, 0 for an unknown one, and returns the highest.
func (s *Speeds) Observe(key string, mbit int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fastest == nil {
		s.fastest = map[string]int{}
	}
	s.fastest[key] = max(s.fastest[key], mbit)
	return s.fastest[key]
}
