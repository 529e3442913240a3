// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

// reservationTimeout is how long after a boot kubelet has to prepare a claim again. It may never call for a claim whose pod
// is deleted meanwhile.
const reservationTimeout = 10 * time.Minute

// Reservation is a VF that a claim had before the agent started, and that has no row. The scheduler does not know which VFs
// the shares of a PF can get, so the agent must keep such a VF from them.
type Reservation struct {
	Claim kubetypes.UID
	Pool  string
	// PF is the published PF of which the claim has a share. It is empty if the claim has the VF by its own name.
	PF string
	// InPod is true if the VF was left in its pod, and false if a boot has reset it.
	InPod bool
	// Namespace is that of the pod in which the VF was left. Pod is that pod, if the claim's record names one.
	Namespace string
	Pod       kubetypes.UID
	// Network is the network that the claim asks for. It is set only with InPod, and is empty if it is unknown.
	Network string
}

// Reserved has the reservations by the name of their VF.
type Reserved map[string]Reservation

// Of returns the reservation for a VF of the pool. The VF of a share comes from its untrusted record, so it counts only if
// the share could have got it.
func (p Reserved) Of(vf *tables.DRADevice, pool string) (Reservation, bool) {
	reservation, found := p[vf.Name]
	return reservation, found && reservation.Pool == pool && (reservation.PF == "" || reservation.PF == PFOf(vf.Dev))
}

// Reservations holds the node's reservations and its waiting claims. The zero value has none.
type Reservations struct {
	// IsListed reports whether a pod of the node that has not terminated lists the claim. It may be nil.
	IsListed func(claim kubetypes.NamespacedName) bool

	mu      sync.Mutex // serializes changes
	current concurrency.Watchable[Reserved]
	waiting concurrency.Watchable[map[kubetypes.UID]*Waiting]
	// wishOf is created on first use.
	wishOf *lru.Cache
}

// Get returns the reservations, and a channel that is closed when they change.
func (p *Reservations) Get() (Reserved, <-chan struct{}) {
	return p.current.Get()
}

// Make adds a reservation, unless the VF has one.
func (p *Reservations) Make(vf string, reservation Reservation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.current.Get()
	after := Reserved{vf: reservation}
	maps.Copy(after, before)
	p.current.Set(after)
	if !reservation.InPod {
		time.AfterFunc(reservationTimeout, panics.Guard(func() { p.end(func(other Reservation) bool { return other == reservation }) }))
	}
}

// End removes the reservations of a claim that has been prepared or unprepared.
func (p *Reservations) End(claim kubetypes.UID) {
	p.end(func(reservation Reservation) bool { return reservation.Claim == claim })
	p.EndWait(claim)
}

func (p *Reservations) end(matches func(Reservation) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.current.Get()
	after := maps.Clone(before)
	maps.DeleteFunc(after, func(_ string, reservation Reservation) bool { return matches(reservation) })
	if len(after) < len(before) {
		p.current.Set(after)
	}
}
