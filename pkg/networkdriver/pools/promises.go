// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package pools

import (
	"maps"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// bootPatience is how long after a boot kubelet has to prepare a claim again. It may never call for a claim whose pod
// is deleted meanwhile.
const bootPatience = 10 * time.Minute

// Promise is a VF that a claim had before the agent started, and that has no row. The scheduler does not know which VFs
// the shares of a PF can get, so the agent must keep such a VF from them.
type Promise struct {
	Claim kubetypes.UID
	Pool  string
	// PF is the published PF of which the claim has a share. It is empty if the claim has the VF by its own name.
	PF string
	// InPod is true if the VF was left in its pod, and false if a boot has reset it.
	InPod bool
}

// Promised has the promises by the name of their VF.
type Promised map[string]Promise

// Of returns the promise for a VF of the pool. The VF of a share comes from its untrusted record, so it counts only if
// the share could have got it.
func (p Promised) Of(vf *tables.DRADevice, pool string) (Promise, bool) {
	promise, found := p[vf.Name]
	return promise, found && promise.Pool == pool && (promise.PF == "" || promise.PF == PFOf(vf.Dev))
}

// Promises holds the node's promises and its waiting claims. The zero value has none, and so has a nil pointer.
type Promises struct {
	// IsListed reports whether a pod of the node that has not terminated lists the claim. It may be nil.
	IsListed func(claim kubetypes.NamespacedName) bool

	mu      sync.Mutex // serializes changes
	current concurrency.Watchable[Promised]
	waiting concurrency.Watchable[map[kubetypes.UID]*Waiting]
	// wishOf is created on first use.
	wishOf *lru.Cache
}

// Get returns the promises, and a channel that is closed when they change.
func (p *Promises) Get() (Promised, <-chan struct{}) {
	if p == nil {
		return nil, nil
	}
	return p.current.Get()
}

// Make adds a promise, unless the VF has one.
func (p *Promises) Make(vf string, promise Promise) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.current.Get()
	after := Promised{vf: promise}
	maps.Copy(after, before)
	p.current.Set(after)
	if !promise.InPod {
		time.AfterFunc(bootPatience, panics.Guard(func() { p.end(func(other Promise) bool { return other == promise }) }))
	}
}

// End removes the promises of a claim that has been prepared or unprepared.
func (p *Promises) End(claim kubetypes.UID) {
	if p != nil {
		p.end(func(promise Promise) bool { return promise.Claim == claim })
		p.EndWait(claim)
	}
}

func (p *Promises) end(matches func(Promise) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.current.Get()
	after := maps.Clone(before)
	maps.DeleteFunc(after, func(_ string, promise Promise) bool { return matches(promise) })
	if len(after) < len(before) {
		p.current.Set(after)
	}
}
