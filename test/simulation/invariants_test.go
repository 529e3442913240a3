// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// repairTime is how long a device may differ from its claim after an external change, while the agent is running.
	repairTime = 60 * time.Second
	// attachTime is the longest time between checking a device and moving it into the pod.
	attachTime = 20 * time.Second
)

// claimIn returns the claim through which the pod has the device, or nil. The claim may belong to another pod by now.
// Devices that were allocated to the claim after the pod was force-deleted do not belong to the pod.
func (s *sim) claimIn(p *pod, device string) (claim *claim) {
	last := 0
	for _, c := range p.claims {
		for _, n := range c.had[device] {
			if n > last && (p.forgotten == 0 || n <= p.forgotten) {
				claim = c
				last = n
			}
		}
	}
	return claim
}

// check checks the invariants that must hold after every step.
func (s *sim) check() {
	s.checkHolders()
	s.checkCommitted()
	s.checkAddresses()
	s.checkOpened()
	s.checkLockUse()
	for _, v := range s.kernel.vfs {
		ns := s.kernel.namespaces[v.netns]
		if !v.hasLink() || ns == nil {
			continue
		}
		c := s.claimIn(ns.pod, v.name)
		if c == nil {
			s.fail("%s is in pod %s, which has no claim that it was allocated to", v, ns.pod.name)
			return
		}
		s.checkKept(v)
		s.checkProbed(s.kernel.interfaceOf(v), c)
		s.checkLease(s.kernel.interfaceOf(v), ns.pod)
		if v.hasVLAN() && v.vlan != c.vlan && s.unrepaired(v) {
			s.fail("%s is in pod %s in another VLAN than %d of claim %s, and is not repaired", v, ns.pod.name, c.vlan, c.name)
		}
	}
}

// unrepaired reports whether the agent has been running for a long time since an external change to the VF.
func (s *sim) unrepaired(v *vf) bool {
	since, ready := s.agent.readySince()
	for _, t := range []time.Time{v.upset, s.faults.since} {
		if t.After(since) {
			since = t
		}
	}
	return ready && time.Since(since) > repairTime
}

// checkHolders checks that no device belongs to two claims.
func (s *sim) checkHolders() {
	a := s.agent
	if a == nil {
		return
	}
	holders := map[string]*tables.DRAAllocation{}
	for row := range a.Tables.Allocations.All(a.Tables.DB.ReadTxn()) {
		if other := holders[row.DeviceName]; other != nil {
			s.fail("device %s has two claims: %s and %s", row.DeviceName, other.Claim(), row.Claim())
		}
		holders[row.DeviceName] = row
	}
}

// checkCommitted checks that every prepared device that is not Releasing has a committed journal entry. Mutants other
// than neverCommits skip the check, because they have to be found by the harm that they do.
func (s *sim) checkCommitted() {
	a := s.agent
	if a == nil || s.mutant != (mutant{}) && !s.mutant.neverCommits {
		return
	}
	entries := a.Journal.Entries()
	for row := range a.Tables.Allocations.All(a.Tables.DB.ReadTxn()) {
		if !row.State.Releasing() && !slices.ContainsFunc(entries, func(e *journal.Entry) bool {
			return e.Name == row.DeviceName && e.ClaimUID == row.ClaimUID && e.Committed
		}) {
			s.fail("device %s of claim %s is not Releasing and has no committed journal entry", row.DeviceName, row.Claim())
		}
	}
}

// checkEntered checks that a VF that enters a pod's namespace is in its claim's VLAN, unless the VLAN changed after the
// component that moves the VF read it. A VF that was recreated since then must not enter.
func (s *sim) checkEntered(v *vf, ns *namespace, actor string) {
	c := s.claimIn(ns.pod, v.name)
	switch {
	case c == nil:
		s.fail("%s came into pod %s, which has no claim that it was allocated to", v, ns.pod.name)
	case v.hasVLAN() && v.vlan != c.vlan && (!v.retagged.After(v.checked[actor]) || time.Since(v.checked[actor]) > attachTime):
		s.fail("%s came into pod %s in another VLAN than %d of claim %s", v, ns.pod.name, c.vlan, c.name)
	}
}

// checkPrepared checks that a claim that kubelet considers prepared has its devices, and that no other pod has them. A
// claim of several pods is exempt while it is being reassigned.
func (s *sim) checkPrepared(c *claim, p *pod) {
	for _, device := range c.devices() {
		v := s.kernel.vf(device)
		ns := s.kernel.namespaces[v.netns]
		switch {
		case ns != nil && !slices.Contains(ns.pod.claims, c):
			s.fail("claim %s of pod %s is prepared with %s, which is in pod %s", c.name, p.name, v, ns.pod.name)
		case !v.present || !v.hasVLAN() || time.Since(v.upset) <= repairTime || !c.reservedFor(p) || len(c.object.Status.ReservedFor) > 1:
		case v.vlan != c.vlan:
			s.fail("claim %s of pod %s is prepared with %s, which is not in VLAN %d", c.name, p.name, v, c.vlan)
		case c.driver != "" && v.driver != c.driver:
			s.fail("claim %s of pod %s is prepared with %s, which does not have the driver %s", c.name, p.name, v, c.driver)
		}
	}
}

// checkStarted checks that a container has the devices of the claims that it lists, and that its metadata shows them.
// If the pod was force-deleted, its claims may belong to another pod by now. The container must then have the devices
// that were in its sandbox when it was created.
func (s *sim) checkStarted(ctr *container, had []*vf, read []v1beta1.Device) {
	p := ctr.sandbox.pod
	sb := ctr.sandbox
	if s.api.pods[p.uid] == nil {
		for _, v := range had {
			if len(ctr.claims) > 0 && v.netns != sb.netns && v.netns != sb.netns+"-own" && !s.lostUnseen(v) {
				s.fail("container %s of pod %s, which was deleted by force, was started in %s without %s", ctr.name, p.name, sb.id, v)
			}
		}
		return
	}
	for _, c := range ctr.claims {
		if !c.reservedFor(p) {
			continue
		}
		if s.isBond(c) {
			s.checkBond(ctr, c)
			continue
		}
		if !slices.ContainsFunc(c.devices(), func(device string) bool { return s.lostUnseen(s.kernel.vf(device)) }) {
			s.checkRead(ctr, c, read)
		}
		for _, device := range c.devices() {
			if v := s.kernel.vf(device); !s.has(ctr, c, v) && !s.lostUnseen(v) {
				s.fail("container %s of pod %s was started in %s without %s of claim %s", ctr.name, p.name, sb.id, v, c.name)
			} else if c.network != "" && v.netns == sb.netns && len(v.addresses) == 0 && !s.recentlyUpset(v) {
				s.fail("container %s of pod %s was started before %s had its addresses", ctr.name, p.name, v)
			} else if s.needsLease(c) && v.netns == sb.netns && time.Since(v.entered) < leaseTime/2 &&
				!v.leased.valid() && !s.recentlyUpset(v) {
				s.fail("container %s of pod %s was started before %s had a lease", ctr.name, p.name, v)
			}
		}
	}
}

// lostUnseen reports whether something else took the VF out of its pod too recently for the driver to notice.
func (s *sim) lostUnseen(v *vf) bool {
	since, ready := s.agent.readySince()
	return v.upset.After(v.entered) && (!ready || time.Since(v.upset) < repairTime || time.Since(since) < repairTime)
}

// violations describes what is still wrong after the system has been idle for a long time.
func (s *sim) violations() []string {
	var violations []string
	say := func(format string, args ...any) { violations = append(violations, fmt.Sprintf(format, args...)) }
	a := s.agent
	if _, ready := a.readySince(); !ready {
		return []string{"the agent is not ready"}
	}
	for _, p := range s.api.sortedPods() {
		switch {
		case p.ending:
			say("pod %s does not terminate", p.name)
		case !p.bound:
			if len(p.claims) > 0 && !s.waitsForDevices(p) {
				say("pod %s is not bound although there are devices", p.name)
			}
		case s.othersTurn(p):
		default:
			for _, c := range p.containers {
				if !c.started || !c.sandbox.ready {
					say("container %s of pod %s does not run", c.name, p.name)
				}
			}
			for _, c := range p.claims {
				if len(c.devices()) < len(c.results()) {
					say("pod %s has claim %s, but no VF for one of its shares", p.name, c.name)
				}
				for _, device := range c.devices() {
					v := s.kernel.vf(device)
					if c.driver != "" && !slices.ContainsFunc(s.users(v), func(ctr *container) bool { return ctr.sandbox.pod == p }) {
						say("pod %s has claim %s, but not the device file of %s", p.name, c.name, v)
					}
					if c.driver == "" && (!v.hasLink() || s.kernel.podOf(v.netns) != p.uid) || v.hasVLAN() && v.vlan != c.vlan {
						say("pod %s has claim %s in VLAN %d, but not %s", p.name, c.name, c.vlan, v)
					}
				}
			}
		}
	}
	allocated := map[string]*claim{}
	for _, c := range s.api.sortedClaims() {
		for _, device := range c.devices() {
			allocated[device] = c
		}
	}
	for _, v := range s.kernel.vfs {
		if allocated[v.name] == nil && !v.restored() {
			say("%s has no claim and is not in its original state", v)
		}
		if s.pfOf(v) == "" && !slices.Contains(s.api.published, v.offered()) {
			say("%s is not published", v)
		}
	}
	for row := range a.Tables.Allocations.All(a.Tables.DB.ReadTxn()) {
		if c := allocated[row.DeviceName]; c == nil || c.uid != row.ClaimUID {
			say("prepared device %s for claim %s: %s %s", row.DeviceName, row.Claim(), row.Summary(), row.Error)
		}
	}
	for _, e := range a.Journal.Entries() {
		if c := allocated[e.Name]; c == nil || c.uid != e.ClaimUID || e.Quarantine != "" {
			say("journal entry of %s for claim %s, quarantine %q", e.Name, e.Claim(), e.Quarantine)
		}
	}
	for _, c := range s.api.sortedClaims() {
		if got := len(c.object.Status.Devices); got != len(c.devices()) && !s.unprepared(c) && !c.emptied {
			say("status of claim %s has %d devices, but the allocated devices are %v", c.name, got, c.devices())
		}
	}
	for _, path := range s.leftMetadata() {
		say("metadata files are left over: %s", path)
	}
	violations = slices.Concat(violations, s.addressViolations(allocated), s.offerViolations(allocated),
		s.markViolations())
	gates, _ := os.ReadDir(s.cdiDir())
	for _, file := range gates {
		if strings.Contains(file.Name(), "_metadata_") {
			continue
		}
		live := slices.ContainsFunc(s.api.sortedClaims(), func(c *claim) bool {
			return len(c.devices()) > 0 && strings.Contains(file.Name(), "_"+string(c.uid)+".")
		})
		if !live {
			say("gate %s is open", file.Name())
		}
	}
	return violations
}

// unprepared reports whether none of the claim's pods has reached Prepare yet.
func (s *sim) unprepared(c *claim) bool {
	return s.kubelet == nil || s.kubelet.claims[c.uid] == nil || !s.kubelet.claims[c.uid].prepared
}

// waitsForDevices reports whether the scheduler has too few devices for the pod.
func (s *sim) waitsForDevices(p *pod) bool {
	needed := needs{}
	for _, c := range p.claims {
		if len(c.devices()) == 0 {
			needed.add(c, len(c.requests))
		}
	}
	return !needed.met(s.kernel, s.api.free())
}

// othersTurn reports whether one of the pod's claims is in use by another pod that it is reserved for.
func (s *sim) othersTurn(p *pod) bool {
	for _, c := range p.claims {
		if c.object == nil || len(c.object.Status.ReservedFor) < 2 {
			continue
		}
		for _, device := range c.devices() {
			v := s.kernel.vf(device)
			holder := s.kernel.podOf(v.netns)
			for _, ctr := range s.users(v) {
				holder = ctr.sandbox.pod.uid
			}
			if holder != "" && holder != p.uid && slices.ContainsFunc(c.object.Status.ReservedFor, hasUID(holder)) {
				return true
			}
		}
	}
	return false
}
