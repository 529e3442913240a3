// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// For every third seed, the VFs that have a kernel driver belong to one PF. An administrator switches their pool between
// publishing the VFs and the PF, and sometimes rolls the agent back.
const (
	pfName      = "port0"
	publishedPF = "pf-" + pfName
)

// pfPool is the state of such a seed.
type pfPool struct {
	publishesPF bool
	// rolledBack is true while the agent is one that knows no shares of PFs.
	rolledBack bool
}

func (s *sim) hasPF() bool {
	if s.mutant != (mutant{}) {
		return s.mutant.forgetPF
	}
	return s.seed%3 == 0 && s.interfaceMutant == interfaceMutant{}
}

// pfOf returns the name of the VF's PF, or "".
func (s *sim) pfOf(v *vf) string {
	if s.hasPF() && v.isVF() && v.ofNode == ownDriver {
		return pfName
	}
	return ""
}

// offers returns what the agent's own code publishes. A device appears once for each claim that it can serve.
func (a *agentRun) offers() (names []string) {
	txn := a.Tables.DB.ReadTxn()
	var grouped []string
	if a.sim.pf.publishesPF && !a.sim.pf.rolledBack {
		grouped = []string{poolName}
	}
	all := pools.Assignment{poolName: statedb.Collect(a.Tables.Devices.All(txn))}
	reserved, _ := a.Reservations.Get()
	devices, _ := pools.Use{Prepared: statedb.Collect(a.Tables.Allocations.All(txn)), Reserved: reserved}.GroupVFs(all, grouped)
	describer := pools.NewDescriber(nodeName)
	describer.Shares = true
	resources, _ := describer.Slices(devices, nil, nil)
	for _, slice := range resources.Pools[pools.Name(nodeName, poolName)].Slices {
		for _, d := range slice.Devices {
			claims := int64(1)
			for _, capacity := range d.Capacity {
				claims = capacity.Value.Value()
			}
			names = append(names, slices.Repeat([]string{d.Name}, int(claims))...)
		}
	}
	return names
}

// chose records the VF that the agent has chosen for a share. The VF no longer counts for shares that had it before;
// the invariants check that their pods have lost it.
func (s *sim) chose(row *tables.DRAAllocation) {
	c := s.api.claims[row.ClaimName]
	if c == nil || c.uid != row.ClaimUID || s.api.vfOfShare[row.Allocated()] == row.DeviceName {
		return
	}
	for share, vf := range s.api.vfOfShare {
		if vf == row.DeviceName {
			delete(s.api.vfOfShare, share)
		}
	}
	if row.Config.PFShare != nil {
		s.api.vfOfShare[row.Allocated()] = row.DeviceName
		c.had[row.DeviceName] = append(c.had[row.DeviceName], c.had[row.Allocated()]...)
	}
}

// changePool runs the administrator of the pool.
func (s *sim) changePool() {
	for {
		s.do(&call{process: s.world, key: "administrator of the pool", poll: true, takes: span{5 * time.Second, time.Minute},
			effect: func() {
				switch {
				case s.faults.quiet:
					s.deleteOverbookedPod()
				case s.chance(0.2) && !s.pf.rolledBack && s.agent != nil:
					s.setRolledBack(true)
					s.after("the agent is upgraded again", span{10 * time.Second, 40 * time.Second}, func() { s.setRolledBack(false) })
				default:
					s.pf.publishesPF = !s.pf.publishesPF
					s.note("  the pool publishes its PF: %v", s.pf.publishesPF)
				}
			}})
	}
}

// The field of a share, and a name for it that this agent does not know, as release 0.6.0 does not know the real one.
const knownField, unknownField = `"pfShare"`, `"newerField"`

// setRolledBack replaces the agent. The older one refuses the journal entries and the records of shares.
func (s *sim) setRolledBack(back bool) {
	s.note("  the agent is rolled back: %v", back)
	if s.agent != nil {
		s.killAgent()
		s.agentBack()
	}
	s.pf.rolledBack = back
	from := unknownField
	to := knownField
	if back {
		from, to = to, from
	}
	files, _ := filepath.Glob(filepath.Join(s.journalDir(), "*.json"))
	for _, file := range files {
		if err := os.WriteFile(file, bytes.ReplaceAll(must(os.ReadFile(file)), []byte(from), []byte(to)), 0o600); err != nil {
			s.fail("%v", err)
		}
	}
}

// asRead returns the claim as the running release understands it: the older one knows neither the PF nor its records.
func (s *sim) asRead(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	claim = claim.DeepCopy()
	if !s.pf.rolledBack || claim.Status.Allocation == nil {
		return claim
	}
	for i, result := range claim.Status.Allocation.Devices.Results {
		if pools.IsPFShare(result) {
			claim.Status.Allocation.Devices.Results[i].Device = "unknown"
		}
	}
	return claim
}

// deleteOverbookedPod does what the agent's errors advise. When the pool changes or loses VFs, the scheduler can reservation
// one VF twice, once by its name and once as capacity. One of the two pods then waits.
func (s *sim) deleteOverbookedPod() {
	var named []string
	shares := 0
	vfs := 0
	for _, c := range s.api.sortedClaims() {
		for _, result := range c.results() {
			if pools.IsPFShare(result) {
				shares++
			} else if s.pfOf(s.kernel.vf(nameOf(result))) != "" {
				named = append(named, result.Device)
			}
		}
	}
	for _, v := range s.kernel.vfs {
		if s.pfOf(v) != "" {
			vfs++
		}
	}

	for _, p := range s.api.sortedPods() {
		if slices.ContainsFunc(p.claims, func(c *claim) bool {
			return slices.ContainsFunc(c.results(), func(result resourceapi.DeviceRequestAllocationResult) bool {
				if pools.IsPFShare(result) {
					return s.api.vfOfShare[nameOf(result)] == "" && shares+len(named) > vfs
				}
				return s.isHeldByShare(result.Device)
			})
		}) && !p.ending {
			s.note("  pod %s is deleted, because its VF was reserved twice", p.name)
			s.api.delete(p, false)
			return
		}
	}
}

// isHeldByShare reports whether a share that is still allocated has the VF.
func (s *sim) isHeldByShare(vf string) bool {
	return slices.ContainsFunc(s.api.sortedClaims(), func(c *claim) bool {
		return slices.ContainsFunc(c.results(), func(r resourceapi.DeviceRequestAllocationResult) bool {
			return s.api.vfOfShare[nameOf(r)] == vf
		})
	})
}

// offerViolations checks that the scheduler can allocate exactly the PF's VFs that no claim has.
func (s *sim) offerViolations(allocated map[string]*claim) (violations []string) {
	unused := 0
	offered := 0
	for _, v := range s.kernel.vfs {
		if s.pfOf(v) != "" && allocated[v.name] == nil {
			unused++
		}
	}
	for _, name := range s.api.free() {
		if name == publishedPF || name != sharedNIC && s.pfOf(s.kernel.vf(name)) != "" {
			offered++
			if allocated[name] != nil || (name == publishedPF) != s.pf.publishesPF {
				violations = append(violations, name+" must not be free for the scheduler")
			}
		}
	}
	if unused != offered {
		violations = append(violations, fmt.Sprintf("%d VFs are unused, but the scheduler can allocate %d", unused, offered))
	}
	return violations
}
