// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
)

// interfaceMutant disables one safeguard of bonds, leases or slow attaches.
type interfaceMutant struct {
	// hooksWait: a hook waits for its pod's attach. hookPasses: the gate hook does not hold a container back.
	hooksWait, hookPasses bool
	// noConfirmation: Prepare leaves leases and probes to the attach.
	noConfirmation bool
	// noFailOver: a bond keeps its active member.
	noFailOver bool
	// noRenewal: leases are not renewed. keepLeased: a released address stays on its link.
	noRenewal, keepLeased bool
}

func (m interfaceMutant) afterHook(ctx context.Context, a *agentRun, p *pod) {
	if m.hooksWait && a.Manager.Executor.Attaching(p.uid) {
		concurrency.Sleep(ctx, nri.HookTimeout)
	}
}

// Each scenario passes, and fails with each of its mutants.
func TestInterfaces(t *testing.T) {
	const seed, vfs = 7, 21 // the seed has DHCP and bonds
	for name, c := range map[string]struct {
		scenario func(*sim)
		mutants  []interfaceMutant
	}{
		"the runtime's lock": {startBesideWaitingPods, []interfaceMutant{{hooksWait: true}}},
		"no DHCP server":     {waitWithoutSandbox, []interfaceMutant{{noConfirmation: true}}},
		"a slow attach":      {startAfterSlowAttach, []interfaceMutant{{hookPasses: true}}},
		"probes":             {probeTwice, nil},
		"a bond":             {loseBondMembers, []interfaceMutant{{noFailOver: true}}},
		"leases":             {keepLeases, []interfaceMutant{{noRenewal: true}, {keepLeased: true}}},
	} {
		for _, m := range append([]interfaceMutant{{}}, c.mutants...) {
			t.Run(name, func(t *testing.T) {
				dir := filepath.Join(stateDir(t), "node")
				synctest.Test(t, func(t *testing.T) {
					s := newSim(seed, dir, mutant{})
					s.kernel = newKernel(s, vfs)
					s.interfaceMutant = m
					s.startAgent()
					s.startKubelet(map[kubetypes.UID]*claimInfo{})
					go s.controlPlane()
					s.within(time.Minute, "the agent starts", func() bool { return s.agent.serving })
					c.scenario(s)
					s.endAll()
					s.converge("after all pods have terminated")
					s.shutdown()
					if m == (interfaceMutant{}) {
						result{seed: seed, steps: s.steps, failure: s.failure, trace: s.trace}.report(t)
						return
					}
					t.Logf("%+v: %s", m, s.failure)
					if s.failure == "" {
						t.Error("the mutant was not found")
					}
				})
			})
		}
	}
}

// networkPod creates a pod with claims in the network, each with the given number of devices.
func (s *sim) networkPod(name string, devices ...int) *pod {
	p := s.api.newPod(name, nil, devices...)
	for _, c := range p.claims {
		c.network = theNetwork.Name
		c.vlan = int(theNetwork.Spec.Vlan)
	}
	return p
}

// within runs the simulation until the condition holds, and fails if that takes longer than limit.
func (s *sim) within(limit time.Duration, what string, holds func() bool) {
	s.runFor(limit, holds)
	if !holds() {
		s.fail("expected within %s: %s", limit, what)
	}
}
