// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"maps"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// burst collects what the events since the last quiet period were about.
//
// A pod's start changes its VF several times, and the probe moves it away and back. A scan at that time finds nothing to
// publish, and its reads of sysfs spin for as long as the VF's driver holds the kernel's lock for all links. The first
// of those events precede the VF's row in the allocation table, so a burst is judged only once it has ended.
type burst struct {
	inUse func(name string) bool

	mu       sync.Mutex // guards the fields below
	pciAddrs map[string]struct{}
	// changed also has the addresses of earlier bursts that have caused no scan.
	changed map[string]struct{}
}

// add records an event. pciAddr is empty unless the event is about one PCI function.
func (b *burst) add(pciAddr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pciAddrs == nil {
		b.pciAddrs = map[string]struct{}{}
		b.changed = map[string]struct{}{}
	}
	b.pciAddrs[pciAddr] = struct{}{}
	b.changed[pciAddr] = struct{}{}
}

// takeChanged returns the addresses of all events since its last call. Call it before the devices are read.
func (b *burst) takeChanged() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer clear(b.changed)
	return slices.Collect(maps.Keys(b.changed))
}

// end ends the burst, and reports whether it was only about VFs that pods use.
func (b *burst) end() (isOfPods bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer clear(b.pciAddrs)
	// An event that arrives just as a burst ends counts for that burst, and leaves the next one empty.
	if b.inUse == nil || len(b.pciAddrs) == 0 {
		return false
	}
	for pciAddr := range b.pciAddrs {
		if pciAddr == "" || !b.inUse(device.PCIName(pciAddr)) {
			return false
		}
	}
	return true
}
