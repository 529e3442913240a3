// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package pools

import (
	"maps"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The pool of a network's device changes with other networks and with the config, but an allocation never changes. For
// such a device, the pool's name in a ResourceSlice is therefore only a part of its identity, which stays while a claim
// has it. The device's rules and attributes are always those of the pool that selects it now.

// maxNetworks is more than the number of networks that the pods of a node can have.
const maxNetworks = 4096

// Allocation is one result of a claim's allocation.
type Allocation struct {
	// Pool is the pool's name without the node. Network may be empty.
	Pool, Device, Network string
	Share                 kubetypes.UID
	Stage                 wishes.Stage
}

// Waiting is a claim of one of the node's pods that is allocated, but not prepared.
type Waiting struct {
	Allocations []Allocation
	// IsReturning is true if the claim was allocated before the agent started.
	IsReturning bool
}

// Await notes a claim until [Promises.End], or until kubelet has not asked for it for a while.
func (p *Promises) Await(claim kubetypes.UID, w Waiting) {
	if p == nil || len(w.Allocations) == 0 {
		return
	}
	p.changeWaiting(func(all map[kubetypes.UID]*Waiting) {
		// What the agent has read at its start stays, even if the claim loses its record.
		if before := all[claim]; before != nil && before.IsReturning && len(before.Allocations) == len(w.Allocations) {
			w.IsReturning = true
			for i, a := range before.Allocations {
				w.Allocations[i].Stage = max(w.Allocations[i].Stage, a.Stage)
			}
		}
		all[claim] = &w
	})
	time.AfterFunc(bootPatience, panics.Guard(func() {
		p.changeWaiting(func(all map[kubetypes.UID]*Waiting) {
			if all[claim] == &w {
				delete(all, claim)
			}
		})
	}))
}

// EndWait undoes [Promises.Await].
func (p *Promises) EndWait(claim kubetypes.UID) {
	p.changeWaiting(func(all map[kubetypes.UID]*Waiting) { delete(all, claim) })
}

func (p *Promises) changeWaiting(change func(map[kubetypes.UID]*Waiting)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.waiting.Get()
	after := map[kubetypes.UID]*Waiting{}
	maps.Copy(after, before)
	if change(after); !maps.Equal(before, after) {
		p.waiting.Set(after)
	}
}

// Waiting returns the claims of [Promises.Await], and a channel that is closed when they change. Call it before reading
// the prepared devices, because a claim gets those before it stops waiting.
func (p *Promises) Waiting() (map[kubetypes.UID]*Waiting, <-chan struct{}) {
	if p == nil {
		return nil, nil
	}
	return p.waiting.Get()
}

func (p *Promises) wishes() *lru.Cache {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wishOf == nil {
		p.wishOf = lru.New(maxNetworks)
	}
	return p.wishOf
}

// NoteWish remembers the wish of a claim's network, which may be nil, because a NodeConfig names no network.
func (p *Promises) NoteWish(network string, wish *v2alpha1.Wish) {
	if p != nil {
		p.wishes().Add(network, wishes.IDOf(wish))
	}
}

// WishOf returns what [Promises.NoteWish] has got.
func (p *Promises) WishOf(network string) (id wishes.ID, isKnown bool) {
	value, isKnown := p.wishes().Get(network)
	id, _ = value.(wishes.ID)
	return id, isKnown
}

// Holds returns each allocation of the node's pods once.
func (p *Promises) Holds(u Use) (holds []wishes.Hold) {
	type key struct {
		claim  kubetypes.UID
		device string
	}
	prepared := map[key]bool{}
	for _, row := range u.Prepared {
		id, _ := p.WishOf(row.Config.Network)
		prepared[key{row.ClaimUID, row.Allocated()}] = true
		holds = append(holds, wishes.Hold{Device: row.Published(), Wish: id, Stage: wishes.Prepared})
	}
	for claim, w := range u.Waiting {
		for _, a := range w.Allocations {
			if id, _ := p.WishOf(a.Network); !prepared[key{claim, types.ShareName(a.Device, a.Share)}] {
				holds = append(holds, wishes.Hold{Device: a.Device, Wish: id, Stage: a.Stage, IsReturning: w.IsReturning})
			}
		}
	}
	return holds
}

// Governing returns the pool whose rules apply to a device that a claim has under the pool's name held.
func Governing(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, held string, d types.Device) string {
	var first *v2alpha1.CiliumNetworkDriverDevicePoolConfig
	for i := range configs {
		if c := &configs[i]; (first == nil || device.ComparePools(c, first) < 0) && device.IsSelected(d, c) {
			first = c
		}
	}
	if first == nil || first.PoolName == held {
		return held
	}
	for i := range first.WishedDevices {
		if d.Match(&first.WishedDevices[i]) {
			return first.PoolName
		}
	}
	return held
}

// UnderHeldNames moves each device to the pool's name under which claims have it. If there are several, which only a
// change during the scheduling of pods causes, a prepared claim's name comes first.
func (u Use) UnderHeldNames(a Assignment, configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) Assignment {
	prepared, waiting := map[string][]string{}, map[string][]string{}
	for _, row := range u.Prepared {
		prepared[row.Inventoried()] = append(prepared[row.Inventoried()], row.Pool)
	}
	for _, w := range u.Waiting {
		for _, allocated := range w.Allocations {
			waiting[allocated.Device] = append(waiting[allocated.Device], allocated.Pool)
		}
	}
	held := make(Assignment, len(a))
	for pool, devices := range a {
		for _, d := range devices {
			names := prepared[d.Name]
			if names == nil {
				names = u.awaitedAs(d, waiting)
			}
			name := pool
			if len(names) > 0 && Governing(configs, slices.Min(names), d.Dev) == pool {
				name = slices.Min(names)
			}
			held[name] = append(held[name], d)
		}
	}
	return held
}

// awaitedAs returns the pools from which waiting claims have the device, one of its numbered shares, or a promise for it.
func (u Use) awaitedAs(d *tables.DRADevice, waiting map[string][]string) []string {
	names := slices.Clone(waiting[d.Name])
	if promise, found := u.Promised.Of(d, u.Promised[d.Name].Pool); found {
		names = append(names, promise.Pool)
	}
	if len(waiting) > 0 {
		for i := range device.InfoOf(d.Dev).Shares {
			names = append(names, waiting[types.NumberedShareName(d.Name, i)]...)
		}
	}
	return names
}
