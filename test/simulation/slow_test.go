// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// slowMove is how long a slow card needs to move one link.
const slowMove = 400 * time.Millisecond

// awaitSlowMove passes the time that the card needs to move the link to the namespace. The kernel holds its RTNL lock
// meanwhile, so concurrent moves take turns.
func (w *simNode) awaitSlowMove(ctx context.Context, dev types.Device, to string) {
	s := w.sim
	k := w.sim.kernel
	if to != "" {
		w.awaitCard(ctx, k.vf(dev.IfName()), "restart", s.card().RestartTime)
	}
	if k.moveTime == 0 {
		return
	}
	var wait time.Duration
	actor := actorOf(ctx) + ": move of " + dev.IfName()
	s.do(&call{process: w.process, key: actor + " waits for the RTNL lock", effect: func() {
		if v := k.vf(dev.IfName()); v.hasLink() && v.netns != to && ctx.Err() == nil {
			wait = max(time.Until(k.busyUntil), 0) + k.moveTime
			k.busyUntil = time.Now().Add(wait)
		}
	}})
	s.sleep(w.process, actor, span{wait, wait}, nil)
}

// probesAddresses reports whether addresses are probed before containers start.
func (s *sim) probesAddresses() bool { return s.seed%3 == 0 }

// Probe takes up to three seconds and fails as often as the kernel does. While failures are injected, another host has
// some of the addresses.
func (w *simNode) Probe(ctx context.Context, a *types.Attachment, addresses []netip.Prefix, _ dad.Timeouts,
) (conflicts []dad.Conflict, err error) {
	s := w.sim
	s.do(&call{
		process: w.process, key: fmt.Sprint(actorOf(ctx), ": probe link ", a.IfName), takes: span{0, 3 * time.Second},
		early: func() bool { return ctx.Err() != nil },
		effect: func() {
			switch v := s.kernel.linkOf(a); {
			case ctx.Err() != nil:
				err = ctx.Err()
			case v == nil || s.chance(s.faults.kernel):
				err = errors.New("injected: the probe fails")
			default:
				for _, address := range addresses {
					if s.mutant == (mutant{}) && s.chance(s.faults.foreign) || address.Addr() == s.router {
						conflicts = append(conflicts, dad.Conflict{Address: address.Addr()})
					} else if a.NetNS == temporary {
						v.foundFree = append(v.foundFree, address)
					}
				}
				if v.probed { // A bond keeps the addresses of an earlier attach, whatever this probe finds.
					v.foundFree = append(v.foundFree, v.addresses...)
				}
				v.probed = len(conflicts) == 0
			}
		},
	})
	return conflicts, err
}

// Report probes an interface that is in use.
func (w *simNode) Report(ctx context.Context, row *tables.DRAAllocation) (result tables.ProbeResult, final bool) {
	w.sim.do(&call{
		process: w.process, key: actorOf(ctx) + ": probe", takes: span{0, time.Second}, poll: true,
		effect: func() {
			w.sim.kernel.reports++
			if w.sim.chance(w.sim.faults.foreign) {
				result.Conflicts = "another host has an address of " + row.DeviceName
			}
		},
	})
	return result, result.Conflicts == ""
}

// probeTwice checks that a probe without a conflict is repeated once, in case a switch port has dropped it.
func probeTwice(s *sim) {
	s.networkPod("probed", 1)
	s.within(time.Minute, "the first probe", func() bool { return s.kernel.reports == 1 })
	s.runFor(30*time.Second, func() bool { return false })
	early := s.kernel.reports
	s.runFor(20*time.Second, func() bool { return false })
	if early != 1 || s.kernel.reports != 2 {
		s.fail("%d probes ran within a forward delay, and %d in all", early, s.kernel.reports)
	}
}

// checkProbed checks that a link in a pod has no address that is yet to be probed.
func (s *sim) checkProbed(v *vf, c *claim) {
	isUnprobed := func(address netip.Prefix) bool { return !v.probed && !slices.Contains(v.foundFree, address) }
	if s.probesAddresses() && c.network != "" && slices.ContainsFunc(v.addresses, isUnprobed) {
		s.fail("%s has addresses that were not probed", v)
	}
}

// recentlyUpset reports whether the agent may still be repairing an external change to the device.
func (s *sim) recentlyUpset(v *vf) bool { return time.Since(v.upset) < repairTime }

// TestSlowDevices starts a pod whose eight devices need over twice as long to move as the runtime waits for a plugin.
func TestSlowDevices(t *testing.T) {
	const devices = 8
	// killDuringAttach kills the agent when the sandbox has started and some of the devices are in it.
	killDuringAttach := func(s *sim, sb *sandbox) {
		s.runFor(time.Minute, func() bool { return len(s.kernel.in(sb.netns)) >= devices-2 })
		if moved := len(s.kernel.in(sb.netns)); moved != devices-2 {
			s.fail("%d devices are in the sandbox when the agent is killed", moved)
		}
		s.killAgent()
	}
	for name, scenario := range map[string]func(*sim, *sandbox){
		"the pod starts": func(*sim, *sandbox) {},
		"the agent is killed": func(s *sim, sb *sandbox) {
			killDuringAttach(s, sb)
			s.agentBack()
		},
		"the agent is killed and the pod is deleted": func(s *sim, sb *sandbox) {
			killDuringAttach(s, sb)
			s.api.delete(sb.pod, true)
			s.agentBack()
		},
		"the pod is deleted": func(s *sim, sb *sandbox) { s.api.delete(sb.pod, false) },
	} {
		for _, seed := range []uint64{1, 3} { // without and with probes
			t.Run(fmt.Sprintf("%s, seed %d", name, seed), func(t *testing.T) {
				dir := stateDir(t)
				synctest.Test(t, func(t *testing.T) {
					s := newSim(seed, dir, mutant{})
					s.kernel = newKernel(s, devices+1) // one VF is bound to vfio-pci
					s.kernel.moveTime = slowMove
					s.startAgent()
					s.startKubelet(map[kubetypes.UID]*claimInfo{})
					go s.controlPlane()
					p := s.api.newPod("rails", nil, devices-2, 2)
					p.claims[1].network = theNetwork.Name
					p.claims[1].vlan = int(theNetwork.Spec.Vlan)
					s.runFor(time.Minute, func() bool { return len(s.runtime.sandboxes) > 0 })
					sb := s.runtime.sandboxes[0]
					s.runFor(requestTimeout, func() bool { return sb.ready })
					if moved := len(s.kernel.in(sb.netns)); !sb.ready || moved == devices {
						s.fail("the sandbox did not start during the attach: %s, %d devices", sb, moved)
					}
					scenario(s, sb)
					s.converge("after the attach")
					if !p.ending && (!slices.Equal(s.runtime.sandboxes, []*sandbox{sb}) || len(sb.containers) != 2) {
						s.fail("the pod does not run in its first sandbox: %v", s.runtime.sandboxes)
					}
					s.endAll()
					s.converge("after the pod has terminated") // all devices are restored, and no file is left
					s.shutdown()
					result{seed: seed, steps: s.steps, failure: s.failure, trace: s.trace}.report(t)
				})
			})
		}
	}
}

// runFor runs the simulation until the condition holds or the time has passed.
func (s *sim) runFor(limit time.Duration, until func() bool) {
	end := time.Now().Add(limit)
	s.run(func() bool { return until() || time.Now().After(end) })
}
