// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"slices"
	"sync"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A pool can publish a PF instead of its VFs. The scheduler then allocates a share of the PF, and this file chooses the
// VF. For example, a PF has the VFs vf0 to vf3. Another claim has vf3, and the last claim that got vf2 could not be
// prepared:
//
//   - A new claim tries vf1, vf0 and vf2 in this order: fewer failures first, and then the higher name. It gets the
//     first VF that no concurrent Prepare has reserved.
//   - A claim whose status records vf0, as after a reboot, tries vf0 first.

// offered returns the name by which the inventory knows the device.
func (w *wanted) offered() string {
	if w.pfShare {
		return w.name
	}
	return w.published
}

// chooseVFs chooses and reserves a VF for each share of a PF that has none yet. From then on, admission and the
// executor treat the VF like one that the scheduler has allocated.
func (c *Checker) chooseVFs(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted,
) (release func(), err error) {
	var releases []func()
	release = func() {
		for _, done := range releases {
			done()
		}
	}
	for _, w := range devices {
		if !w.pfShare || w.config.PFShare != nil {
			continue
		}
		done, err := c.chooseVF(claim, pod, w, devices)
		if err != nil {
			release()
			return nil, err
		}
		releases = append(releases, done)
	}
	return release, nil
}

func (c *Checker) chooseVF(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, w *wanted,
	all []*wanted,
) (release func(), _ error) {
	txn := c.DB.ReadTxn()
	if c.awaitsVF(txn, w.published, w.recorded) {
		w.name = w.recorded.Name
		return nil, c.reportGone(claim, pod, w)
	}
	for _, vf := range c.candidates(txn, claim.UID, w) {
		if slices.ContainsFunc(all, func(other *wanted) bool { return other.name == vf.Name }) {
			continue
		}
		done, _, _ := c.reserved.take(claim, map[string]string{deviceKey(vf.Name): w.request})
		if done == nil {
			continue
		}
		// A call that held the reservation earlier has by now written its VF to the table.
		if !c.isFreeFor(c.DB.ReadTxn(), claim.UID, w.pool, vf) {
			done()
			continue
		}
		w.name = vf.Name
		w.config.PFShare = &types.PFShare{Device: w.published, VF: vf.Name}
		return func() {
			row, _, found := c.Allocations.Get(c.DB.ReadTxn(), tables.AllocationsByDevice(vf.Name))
			c.failed.record(vf.Name, !found || row.State.Releasing())
			done()
		}, nil
	}
	return nil, problem.Errorf("request %q: device %s has no free usable VF in pool %s: the PF has lost VFs or the "+
		"pool has changed since the pod was scheduled", w.request, w.published, w.pool).
		Fix("delete the pod to get another device")
}

// awaitsVF reports whether a share has to wait for its recorded VF, which the inventory lacks. A VF of this boot may be
// quarantined in the pod, which must not get a second one. After a boot, the share waits only until its PF has VFs.
func (c *Checker) awaitsVF(txn statedb.ReadTxn, pf string, recorded claiminfo.RecordedVF) bool {
	if _, _, found := c.Devices.Get(txn, tables.DeviceByName(recorded.Name)); found || recorded.Name == "" {
		return false
	}
	return recorded.BootID == c.BootID || len(c.vfsOf(txn, pf)) == 0
}

// candidates returns the VFs that a share of a PF can get, the best first.
func (c *Checker) candidates(txn statedb.ReadTxn, claim kubetypes.UID, w *wanted) []*tables.DRADevice {
	vfs := slices.DeleteFunc(c.vfsOf(txn, w.published), func(vf *tables.DRADevice) bool {
		return !c.isFreeFor(txn, claim, w.pool, vf)
	})
	// The recorded VF comes first, so that a pod keeps its VF and its addresses across a reboot. The scheduler allocates
	// VFs from the lowest name up, so the highest is least likely to be reserved to a pod from before a change of the
	// pool.
	rank := func(vf *tables.DRADevice) int {
		if vf.Name == w.recorded.Name {
			return -1
		}
		return c.failed.count(vf.Name)
	}
	slices.SortFunc(vfs, func(a, b *tables.DRADevice) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Name, a.Name))
	})
	return vfs
}

// vfsOf returns the inventory's VFs of a published PF.
func (c *Checker) vfsOf(txn statedb.ReadTxn, pf string) (vfs []*tables.DRADevice) {
	for entry := range c.Devices.List(txn, tables.DevicesByManager(types.DeviceManagerTypeSRIOV)) {
		if pools.PFOf(entry.Dev) == pf {
			vfs = append(vfs, entry)
		}
	}
	return vfs
}

// isFreeFor reports whether the claim may take the VF from the pool. A VF that the claim has had is free for the
// claim whatever its health, because the PF's capacity counts it.
func (c *Checker) isFreeFor(txn statedb.ReadTxn, claim kubetypes.UID, pool string, vf *tables.DRADevice) bool {
	own, other := holdersOf(c.Allocations.List(txn, tables.AllocationsByDevice(vf.Name)), claim)
	if other != nil || c.poolOf(txn, vf) != pool {
		return false
	}
	reserved, _ := c.Reservations.Get()
	if reservation, found := reserved.Of(vf, reserved[vf.Name].Pool); found && !own && c.governing(reservation.Pool, vf) == pool {
		return reservation.Claim == claim
	}
	if !own && c.Reservations.IsAwaited(vf.Name) {
		return false
	}
	if own {
		return true
	}
	health, _, _ := c.Faults.Get(txn, tables.HealthByDevice(vf.Name))
	return !pools.HasOwnFault(health)
}

// failedVFs counts how often in a row each VF was chosen and then not prepared. Without it, one VF that cannot be set
// up would be chosen for every new pod of its PF.
type failedVFs struct {
	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (f *failedVFs) record(vf string, failed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counts == nil {
		f.counts = map[string]int{}
	}
	f.counts[vf]++
	if !failed {
		delete(f.counts, vf)
	}
}

func (f *failedVFs) count(vf string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[vf]
}
