// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// isBond reports whether the claim's VFs form a bond. For every second seed, that is so if it has several in a network.
func (s *sim) isBond(c *claim) bool {
	return s.seed%2 == 1 && s.mutant == (mutant{}) && c.kind == "" && c.network != "" && len(c.requests) > 1
}

// bondParameters returns the parameters of each request of a bond.
func (c *claim) bondParameters() string {
	return fmt.Sprintf(`{"podIfName":"%s","network":"%s","bond":{"mode":"ActiveBackup","allowSamePF":true}}`,
		c.ifName(0), c.network)
}

// linkName returns the name that the interface of one of the claim's requests has in the pod.
func (s *sim) linkName(c *claim, request int) string {
	if s.isBond(c) {
		return fmt.Sprintf("%s_%d", c.ifName(0), request)
	}
	return c.ifName(request)
}

// joinBond adds a link that has entered the namespace to its bond. It is a step of its own, so that the agent can be
// killed while a member is in the pod but not in the bond.
func (w *simNode) joinBond(ctx context.Context, netns string, dev types.Device, config types.DeviceConfig,
) (found *types.Attachment, err error) {
	k := w.sim.kernel
	w.sim.do(&call{
		process: w.process, key: actorOf(ctx) + ": add " + dev.IfName() + " to its bond", takes: w.kernelTime(),
		effect: func() {
			v := k.vf(dev.IfName())
			ns := k.namespaces[netns]
			name := config.BondName()
			if v.netns != netns || ns == nil {
				err = errors.New("the link has disappeared")
				return
			}
			if ns.bonds == nil {
				ns.bonds = map[string]*vf{}
			}
			if ns.bonds[name] == nil {
				ns.bonds[name] = &vf{id: 100 + v.id, netns: netns, ifName: name, active: v, entered: time.Now()}
			}
			bond := ns.bonds[name]
			for row := range w.Tables.Allocations.List(w.Tables.DB.ReadTxn(), tables.AllocationsByPod(ns.pod.uid)) {
				if row.Config.BondName() == name && row.Config.BondMember == 0 {
					bond.name = row.DeviceName
					bond.id = 100 + k.vf(row.DeviceName).id
				}
			}
			v.bond = name
			if len(config.Joined.Addresses) > 0 {
				bond.addresses = config.Joined.Addresses
			}
			found = k.describe(v)
		},
	})
	return found, err
}

// interfaceOf returns the link that has the VF's addresses: its bond, or the VF itself. A bond has the device name of
// its first member, and keeps its addresses while members come and go.
func (k *kernel) interfaceOf(v *vf) *vf {
	if ns := k.namespaces[v.netns]; ns != nil && ns.bonds[v.bond] != nil {
		return ns.bonds[v.bond]
	}
	return v
}

// describe returns a link's attachment. A bond's first member stands for the bond.
func (k *kernel) describe(v *vf) *types.Attachment {
	a := v.attachment()
	if bond := k.interfaceOf(v); bond != v && bond.name == v.name {
		a = bond.attachment()
		a.MemberIndex = v.attachment().IfIndex
	}
	return a
}

// RemoveRules deletes a bond that has no members. Rules are not simulated.
func (w *simNode) RemoveRules(netns string, dev types.Device, config types.DeviceConfig) error {
	k := w.sim.kernel
	name := config.BondName()
	if name != "" {
		w.sim.do(&call{process: w.process, key: "remove the bond of " + dev.IfName(), effect: func() {
			isMember := func(v *vf) bool { return v.bond == name }
			if ns := k.namespaces[netns]; ns != nil && !slices.ContainsFunc(k.in(netns), isMember) {
				delete(ns.bonds, name)
			}
		}})
	}
	return nil
}

func (w *simNode) SteerBond(working, _ []*types.Attachment) (bool, error) {
	member := &types.Attachment{NetNS: working[0].NetNS, IfIndex: working[0].DeviceIndex()}
	return false, w.changeAttached("steer the bond", member, func(v *vf) {
		if !w.sim.interfaceMutant.noFailOver {
			w.sim.kernel.interfaceOf(v).active = v
		}
	})
}

// watchMembers replaces the health monitor.
func (a *agentRun) watchMembers() {
	unplugged := func() sets.Set[string] {
		failed := sets.New[string]()
		for _, v := range a.sim.kernel.vfs {
			if v.unplugged {
				failed.Insert(v.name)
			}
		}
		return failed
	}
	for reported := sets.Set[string](nil); ; a.Manager.SetFailedMembers(reported) {
		a.sim.do(&call{
			process: a.process, key: "examine bond members", poll: true,
			ready:  func() bool { return reported == nil || !reported.Equal(unplugged()) },
			effect: func() { reported = unplugged() },
		})
	}
}

// checkBond checks that a container starts with a bond that has a member and its addresses.
func (s *sim) checkBond(ctr *container, c *claim) {
	usable := func(device string) bool {
		v := s.kernel.vf(device)
		return s.lostUnseen(v) || v.netns == ctr.sandbox.netns+"-own" ||
			v.netns == ctr.sandbox.netns && v.bond == c.ifName(0) && len(s.kernel.interfaceOf(v).addresses) > 0
	}
	if !slices.ContainsFunc(c.devices(), usable) {
		s.fail("container %s was started before bond %s had a member and its addresses", ctr.name, c.ifName(0))
	}
}

// loseBondMembers unplugs each member of a bond with a lease. Then the first member disappears, and containers restart.
func loseBondMembers(s *sim) {
	p := s.networkPod("bonded", 2)
	s.converge("after the start")
	first, second := s.kernel.vf(p.claims[0].devices()[0]), s.kernel.vf(p.claims[0].devices()[1])
	bond := s.kernel.interfaceOf(second)
	for _, v := range []*vf{first, second} {
		v.unplugged = true
		s.within(time.Second, "the bond leaves its failed member", func() bool { return bond.active != v })
		v.unplugged = false
	}

	first.present = false
	first.upset = time.Now()
	first.netns = ""
	for _, when := range []string{"on the remaining member", "after a restart of the agent"} {
		s.runFor(2*leaseTime, func() bool { return !bond.leased.valid() })
		if !bond.leased.valid() {
			s.fail("the bond has lost its lease %s", when)
		}
		for _, c := range p.containers {
			s.runtime.exit(c)
		}
		s.within(time.Second, "the containers restart "+when, func() bool { return !s.kubelet.fallen(p) })
		s.killAgent()
		s.startAgent()
	}
	first.make()
	s.converge("after the member is back")
}

// TestKilledBeforeMemberJoins kills the agent while a member without addresses is in the pod but not yet in its bond.
func TestKilledBeforeMemberJoins(t *testing.T) {
	const seed = 1
	dir := stateDir(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(seed, dir, mutant{})
		s.kernel.moveTime = 5 * slowMove // so that the sandbox starts meanwhile, and is not replaced
		s.startAgent()
		s.startKubelet(map[kubetypes.UID]*claimInfo{})
		go s.controlPlane()
		c := s.api.newPod("bonded", nil, 2).claims[0]
		c.network = theNetwork.Name
		c.vlan = int(theNetwork.Spec.Vlan)
		halfDone := func() bool {
			return slices.ContainsFunc(s.kernel.vfs, func(v *vf) bool { return v.ifName == s.linkName(c, 1) && v.bond == "" })
		}
		s.runFor(time.Minute, halfDone)
		if !halfDone() {
			s.fail("member 1 was never in the pod without its bond")
		}
		s.killAgent()
		s.agentBack()
		s.converge("after the restart")
		s.endAll()
		s.converge("after the pod has terminated")
		s.shutdown()
		result{seed: seed, steps: s.steps, failure: s.failure, trace: s.trace}.report(t)
	})
}
