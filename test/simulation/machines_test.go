// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// machine is a virtual machine on the other nodes.
type machine struct {
	v2alpha1.AddressVirtualMachine
	// source is the pod of the guest, and target that of a migration in progress. Both may be nil.
	source, target *launcher
	// addresses are those with which the guest last booted.
	addresses []netip.Prefix
	running   bool
	// boots, migrations and aborts count what has happened.
	boots, migrations, aborts int
}

// launcher is a pod of a machine.
type launcher struct {
	node *otherNode
	row  *tables.DRAAllocation
}

// exists is false for a pod that was deleted or has lost power.
func (l *launcher) exists() bool { return l != nil && l.node.pods[l.row.DeviceName] == l.row }

// addresses returns nil until the pod has its device.
func (l *launcher) addresses() []netip.Prefix {
	if link := l.node.links[l.row.DeviceName]; link != nil && link.ClaimUID == l.row.ClaimUID {
		return link.Config.Joined.Addresses
	}
	return nil
}

func (l *launcher) delete() {
	if l.exists() {
		delete(l.node.pods, l.row.DeviceName)
	}
}

// launch creates a pod of the machine on a random device. It returns nil if that device is not available.
func (s *sim) launch(m *machine, target bool) *launcher {
	n := s.others[s.rng.IntN(len(s.others))]
	device := fmt.Sprint("vf", s.rng.IntN(otherDevices))
	if n.pods[device] != nil || !n.off.IsZero() || target && n == m.source.node {
		return nil
	}
	row := n.newPod(device)
	row.Config.Joined.VirtualMachine = &types.VirtualMachine{AddressVirtualMachine: m.AddressVirtualMachine, Target: target}
	n.pods[device] = row
	s.note("  %s has pod %s, target %v", m.UID, row.PodName, target)
	return &launcher{n, row}
}

// advance takes the next step of the machine's life, as KubeVirt and its users do. It does not wait for the agents.
func (s *sim) advance(m *machine) {
	switch {
	case s.faults.quiet || m.source != nil && (!m.source.exists() || s.chance(0.03)):
		m.source.delete()
		m.target.delete()
		m.source = nil
		m.target = nil
		m.running = false
	case m.source == nil:
		m.UID = s.name("uid-" + m.Name)
		m.source = s.launch(m, false)
	case m.source.addresses() == nil:
	case !m.running:
		if m.Reserved && m.boots > 0 && !slices.Equal(m.addresses, m.source.addresses()) {
			s.fail("%s had %v, and starts with %v", m.Name, m.addresses, m.source.addresses())
		}
		m.addresses = m.source.addresses()
		m.running = true
		m.boots++
	case !m.target.exists():
		m.target = s.launch(m, true)
	case s.chance(0.15):
		m.target.delete()
		m.aborts++
	case m.target.addresses() != nil:
		if !slices.Equal(m.addresses, m.target.addresses()) {
			s.fail("%s has %v, and migrates to a pod with %v", m.Name, m.addresses, m.target.addresses())
		}
		m.source.delete()
		m.source = m.target
		m.target = nil
		m.migrations++
	}
}

// simulateMachines runs one seed in which virtual machines migrate among three nodes that fail.
func simulateMachines(t *testing.T, seed uint64, m mutant) (r result, machines []*machine) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	dir := filepath.Join(stateDir(t), "node")
	synctest.Test(t, func(t *testing.T) {
		s := newSim(seed, dir, m)
		s.startAgent()
		s.startKubelet(map[kubetypes.UID]*claimInfo{})
		for i := range 3 {
			s.machines = append(s.machines, &machine{AddressVirtualMachine: v2alpha1.AddressVirtualMachine{
				Name: fmt.Sprint("vm", i), Interface: "pod0", Reserved: i == 0,
			}})
			s.others = append(s.others, newOtherNode(s, fmt.Sprint("node", i+2)))
			s.others[i].start()
		}
		s.faults.apiLost = 0.05
		s.faults.disk = 0.02
		go func() {
			for {
				s.do(&call{process: s.world, key: "KubeVirt", poll: true, takes: span{0, 3 * time.Second}, effect: func() {
					s.advance(s.machines[s.rng.IntN(len(s.machines))])
					if !s.faults.quiet && s.chance(0.1) {
						s.goWrongElsewhere()
					}
				}})
			}
		}()
		s.run(func() bool { return s.steps >= chaosSteps })
		s.rest()
		s.converge("after all virtual machines have stopped")
		s.shutdown()
		r = result{seed: seed, steps: s.steps, failure: s.failure, trace: s.trace}
		machines = s.machines
	})
	return r, machines
}

// A guest keeps its addresses through migrations, and they are released with its last pod.
func TestMigrations(t *testing.T) {
	var steps, boots, migrations, aborts int
	for seed := uint64(1); steps < wantedSteps(t)/4 && !t.Failed(); seed++ {
		r, machines := simulateMachines(t, seed, mutant{})
		steps += r.steps
		if r.failure != "" {
			t.Errorf("%s\nseed %d: %s", r.log(lastLines), seed, r.failure)
		}
		for _, m := range machines {
			boots = boots + m.boots
			migrations = migrations + m.migrations
			aborts = aborts + m.aborts
		}
	}
	t.Logf("%d steps with %d starts, %d migrations and %d aborted ones", steps, boots, migrations, aborts)
	require.Positive(t, migrations)

	r, _ := simulateMachines(t, 1, mutant{releaseWithSource: true})
	require.Contains(t, r.failure, "has no Address object", "the mutant releases the address with the source pod")
}
