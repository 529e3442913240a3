// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import "sync"

// Watchable holds a value that goroutines can watch. The zero Watchable is ready to use and holds the zero value of T.
type Watchable[T any] struct {
	mu      sync.Mutex // guards the fields below
	value   T
	changed chan struct{} // nil until the first Get after a Set
}

// Get returns the current value and a channel that the next call of Set closes.
func (v *Watchable[T]) Get() (T, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.changed == nil {
		v.changed = make(chan struct{})
	}
	return v.value, v.changed
}

// Set replaces the value and wakes all watchers, even if the new value equals the old one.
func (v *Watchable[T]) Set(value T) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.value = value
	if v.changed != nil {
		close(v.changed)
		v.changed = nil
	}
}

// Signal announces changes of state that is stored elsewhere. The zero Signal is ready to use.
type Signal struct {
	value Watchable[struct{}]
}

// Changed returns a channel that the next call of Notify closes. Call Changed before you read the state, or under the
// lock that guards the state. Otherwise you can miss a change.
func (s *Signal) Changed() <-chan struct{} {
	_, changed := s.value.Get()
	return changed
}

// Notify wakes all watchers.
func (s *Signal) Notify() { s.value.Set(struct{}{}) }
