// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vfio

import "sync"

// Originals holds, by PCI address, the original state of each function whose driver the agent has changed. Scans
// publish that state instead of the temporary one. The zero value is ready for use.
type Originals[D any] struct {
	mu     sync.Mutex // guards byAddr
	byAddr map[string]*D
}

// Keep records that the function's driver is about to change.
func (o *Originals[D]) Keep(addr string, original *D) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byAddr == nil {
		o.byAddr = map[string]*D{}
	}
	o.byAddr[addr] = original
}

// Forget records that the original driver is bound again.
func (o *Originals[D]) Forget(addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byAddr, addr)
}

// Of returns nil unless the agent has changed the function's driver.
func (o *Originals[D]) Of(addr string) *D {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byAddr[addr]
}
