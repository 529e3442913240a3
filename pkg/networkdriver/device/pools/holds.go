// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"iter"
	"maps"
	"slices"
	"strings"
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
//
// For example, the scheduler allocates a network's VF from the pool a. The claim "waits" until the agent has prepared
// it, and "holds" the VF from the allocation until the release. Meanwhile the config changes, and the pool b selects
// the VF. If the agent published the VF in b, the scheduler would take it for another, free device. UnderHeldNames
// therefore keeps it in the slice of a, while Governing returns b as the pool whose rules apply. After the release,
// the VF moves to the slice of b.

// maxNetworks is more than the number of networks that the pods of a node can have.
const maxNetworks = 4096

// podCheckInterval is how long a claim still waits after its pod has left. Kubelet does not unprepare a claim that it
// has never asked for.
const podCheckInterval = 30 * time.Second

// Allocation is one result of a claim's allocation.
type Allocation struct {
	// Pool is the pool's name without the node. Network may be empty.
	Pool, Device, Network string
	Share                 kubetypes.UID
	Stage                 wishes.Stage
}

// Waiting is a claim of one of the node's pods that is allocated, but not prepared.
type Waiting struct {
	Claim       kubetypes.NamespacedName
	Allocations []Allocation
	// IsReturning is true if the claim was allocated before the agent started, or before the wishes changed.
	IsReturning bool
}

// Await notes a claim until [Reservations.End], or until no pod of the node lists it.
func (p *Reservations) Await(claim kubetypes.UID, w Waiting) {
	if len(w.Allocations) == 0 {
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
		// The pods that list the name no longer mean an earlier claim.
		maps.DeleteFunc(all, func(_ kubetypes.UID, other *Waiting) bool { return other.Claim == w.Claim })
		all[claim] = &w
	})
	p.endWithPod(claim, &w)
}

func (p *Reservations) endWithPod(claim kubetypes.UID, w *Waiting) {
	time.AfterFunc(podCheckInterval, panics.Guard(func() {
		isListed := p.IsListed != nil && p.IsListed(w.Claim)
		p.changeWaiting(func(all map[kubetypes.UID]*Waiting) {
			switch {
			case all[claim] != w:
			case isListed:
				p.endWithPod(claim, w)
			default:
				delete(all, claim)
			}
		})
	}))
}

// EndWait undoes [Reservations.Await].
func (p *Reservations) EndWait(claim kubetypes.UID) {
	p.changeWaiting(func(all map[kubetypes.UID]*Waiting) { delete(all, claim) })
}

func (p *Reservations) changeWaiting(change func(map[kubetypes.UID]*Waiting)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, _ := p.waiting.Get()
	after := map[kubetypes.UID]*Waiting{}
	maps.Copy(after, before)
	change(after)
	if !maps.Equal(before, after) {
		p.waiting.Set(after)
	}
}

// Waiting returns the claims of [Reservations.Await], and a channel that is closed when they change. Call it before reading
// the prepared devices, because a claim gets those before it stops waiting.
func (p *Reservations) Waiting() (map[kubetypes.UID]*Waiting, <-chan struct{}) {
	return p.waiting.Get()
}

// IsAwaited reports whether a waiting claim has the device by its name.
func (p *Reservations) IsAwaited(device string) bool {
	waiting, _ := p.Waiting()
	for _, w := range waiting {
		if slices.ContainsFunc(w.Allocations, func(a Allocation) bool { return a.Device == device }) {
			return true
		}
	}
	return false
}

func (p *Reservations) wishes() *lru.Cache {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wishOf == nil {
		p.wishOf = lru.New(maxNetworks)
	}
	return p.wishOf
}

// NoteWish remembers the wish of a claim's network, which may be nil, because a NodeConfig names no network.
func (p *Reservations) NoteWish(network string, wish *v2alpha1.Wish) {
	p.wishes().Add(network, wishes.IDOf(wish))
}

// WishOf returns what [Reservations.NoteWish] has got.
func (p *Reservations) WishOf(network string) (id wishes.ID, isKnown bool) {
	value, isKnown := p.wishes().Get(network)
	id, _ = value.(wishes.ID)
	return id, isKnown
}

// Holds returns each allocation of the node's pods once.
func (p *Reservations) Holds(u Use) (holds []wishes.Hold) {
	for _, row := range u.Prepared {
		id, _ := p.WishOf(row.Config.Network)
		holds = append(holds, wishes.Hold{Device: row.Published(), Wish: id, Stage: wishes.Prepared})
	}
	for claim, a := range u.unprepared() {
		id, _ := p.WishOf(a.Network)
		holds = append(holds,
			wishes.Hold{Device: a.Device, Wish: id, Stage: a.Stage, IsReturning: u.Waiting[claim].IsReturning})
	}
	return holds
}

// unprepared returns the allocations of the waiting claims that have no prepared device, in a fixed order.
func (u Use) unprepared() iter.Seq2[kubetypes.UID, Allocation] {
	return func(yield func(kubetypes.UID, Allocation) bool) {
		for _, claim := range slices.Sorted(maps.Keys(u.Waiting)) {
			for _, a := range u.Waiting[claim].Allocations {
				isPrepared := slices.ContainsFunc(u.Prepared, func(row *tables.DRAAllocation) bool {
					return row.ClaimUID == claim && row.Allocated() == types.ShareName(a.Device, a.Share)
				})
				if !isPrepared && !yield(claim, a) {
					return
				}
			}
		}
	}
}

// PoolsByDevice returns the pool of each allocation, by the allocation's name for the device.
func (u Use) PoolsByDevice() map[string][]string {
	held := map[string][]string{}
	for _, row := range u.Prepared {
		held[row.Published()] = append(held[row.Published()], row.Pool)
	}
	for _, a := range u.unprepared() {
		held[a.Device] = append(held[a.Device], a.Pool)
	}
	return held
}

// WithWaitingReserved reserves for each waiting claim its VF, or one for its share of a PF. That VF is then published under
// the claim's names, whatever its pool publishes now. The result is only for the ResourceSlices.
func (u Use) WithWaitingReserved(a Assignment, configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) Use {
	reserved := Reserved{}
	unmatched := map[Reservation]int{}
	for vf, reservation := range u.Reserved {
		reserved[vf] = reservation
		unmatched[Reservation{Claim: reservation.Claim, Pool: reservation.Pool, PF: reservation.PF}]++
	}
	for claim, allocated := range u.unprepared() {
		vf := allocated.Device
		reservation := Reservation{Claim: claim, Pool: allocated.Pool}
		if allocated.Share != "" {
			reservation.PF = allocated.Device
			unmatched[reservation]--
			if unmatched[reservation] >= 0 || !strings.HasPrefix(reservation.PF, pfPrefix) {
				continue
			}
			vf = u.vfFor(reservation, reserved, a, configs)
		}
		if _, isReserved := reserved[vf]; vf != "" && !isReserved {
			reserved[vf] = reservation
		}
	}
	u.Reserved = reserved
	return u
}

// vfFor returns the free VF that Prepare would choose for a share, or "". That is the highest one, if possible of the
// share's own pool.
func (u Use) vfFor(share Reservation, reserved Reserved, a Assignment,
	configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig,
) (vf string) {
	held := u.PoolsByDevice()
	for _, pool := range append([]string{share.Pool}, slices.Sorted(maps.Keys(a))...) {
		for _, d := range slices.Backward(a[pool]) {
			isTaken := held[d.Name] != nil || reserved[d.Name].Claim != "" || HasOwnFault(u.Faults[d.Name]) ||
				slices.ContainsFunc(u.Prepared, func(row *tables.DRAAllocation) bool { return row.DeviceName == d.Name })
			if !isTaken && PFOf(d.Dev) == share.PF && Governing(configs, share.Pool, d.Dev) == pool {
				return d.Name
			}
		}
	}
	return ""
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
	prepared := map[string][]string{}
	waiting := map[string][]string{}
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

// awaitedAs returns the pools from which waiting claims have the device, one of its numbered shares, or a reservation for it.
func (u Use) awaitedAs(d *tables.DRADevice, waiting map[string][]string) []string {
	names := slices.Clone(waiting[d.Name])
	if reservation, found := u.Reserved.Of(d, u.Reserved[d.Name].Pool); found {
		names = append(names, reservation.Pool)
	}
	if len(waiting) > 0 {
		for i := range device.InfoOf(d.Dev).Shares {
			names = append(names, waiting[types.NumberedShareName(d.Name, i)]...)
		}
	}
	return names
}
