// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package logging

import (
	"log/slog"
	"sync"
)

// Problems remembers the problems of a loop's last iteration by key. The zero value has none.
type Problems[K comparable] struct {
	mu    sync.Mutex // guards known
	known map[K]struct{}
}

// Replace replaces the previous iteration's problems with keys, and returns the new ones in the given order.
func (p *Problems[K]) Replace(keys ...K) (fresh []K) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := make(map[K]struct{}, len(keys))
	for _, key := range keys {
		_, before := p.known[key]
		_, twice := known[key]
		if !before && !twice {
			fresh = append(fresh, key)
		}
		known[key] = struct{}{}
	}
	p.known = known
	return fresh
}

// Level records an iteration with one problem. It returns level if the problem is new, and [slog.LevelDebug] otherwise.
func (p *Problems[K]) Level(key K, level slog.Level) slog.Level {
	if len(p.Replace(key)) == 0 {
		return slog.LevelDebug
	}
	return level
}

// Solved records an iteration without problems, and reports whether the previous iteration had any.
func (p *Problems[K]) Solved() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	had := len(p.known) > 0
	p.known = nil
	return had
}
