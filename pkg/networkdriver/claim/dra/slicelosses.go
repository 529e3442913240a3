// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// lossLimit is how often in a row a pool's slices may be deleted before that is reported. Kubelet deletes them once
	// when it starts.
	lossLimit = 3
	// lossInterval is the longest time between two deletions in a row.
	lossInterval = 15 * time.Second
)

// sliceLosses counts how often the slices of each pool had to be created again. Each of those writes succeeds, so no
// error shows that the scheduler hardly ever sees the devices. The zero value is ready to use.
type sliceLosses struct {
	// creations is the controller's number of created slices after its last sync.
	creations int64
	pools     map[string]poolLosses
	// expiry fires when the last loss is too old to count.
	expiry *time.Timer
}

type poolLosses struct {
	// complete is true if the pool's desired slices have existed, so that a further creation replaces a lost one.
	complete bool
	count    int
	last     time.Time
}

func (p poolLosses) recent() int {
	if time.Since(p.last) >= lossInterval {
		return 0
	}
	return p.count
}

// synced records a successful sync of a pool. expired is called when the problem may have ended.
func (l *sliceLosses) synced(pool string, creations int64, expired func()) {
	p := l.pools[pool]
	if p.complete && creations > l.creations {
		p.count = p.recent() + 1
		p.last = time.Now()
		l.stopTimer()
		l.expiry = time.AfterFunc(lossInterval, panics.Guard(expired))
	}
	if l.pools == nil {
		l.pools = map[string]poolLosses{}
	}
	p.complete = true
	l.pools[pool] = p
	l.creations = creations
}

// expectCreations records that the desired slices have changed.
func (l *sliceLosses) expectCreations() {
	for name, p := range l.pools {
		p.complete = false
		l.pools[name] = p
	}
}

func (l *sliceLosses) reset() {
	l.stopTimer()
	*l = sliceLosses{}
}

func (l *sliceLosses) stopTimer() {
	if l.expiry != nil {
		l.expiry.Stop()
	}
}

// problem returns an error if the slices of a pool keep vanishing.
func (l *sliceLosses) problem() error {
	for _, name := range slices.Sorted(maps.Keys(l.pools)) {
		if l.pools[name].recent() >= lossLimit {
			return fmt.Errorf("something keeps deleting the ResourceSlices of the pool %s, so pods cannot get its "+
				"devices; the API server's audit log names the client, such as a second agent or a cleanup tool", name)
		}
	}
	return nil
}
