// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// otherDevices lists the devices of each other node.
	otherDevices = 2
	// outOfService is how long an operator waits before it releases the addresses of a node that is powered off and
	// declared out of service.
	outOfService = 5 * time.Minute
)

// otherNode simulates the address handling of another node. It runs the real IPAM allocator, with a minimal model of
// the driver, kubelet and the kernel.
type otherNode struct {
	sim  *sim
	name string
	// agent is the agent's current run. It is nil while the agent is down.
	agent *process
	// pods holds the desired state of each device, and links the state of each device that is in a pod.
	pods, links map[string]*tables.DRAAllocation
	// off is when the node lost power, or zero if it has power.
	off time.Time

	mu sync.Mutex // guards journal
	// journal holds the entries by device. Releasing marks an entry that is not committed.
	journal map[string]*tables.DRAAllocation
}

func newOtherNode(s *sim, name string) *otherNode {
	n := &otherNode{sim: s, name: name}
	n.forgetAll()
	return n
}

// forgetAll drops the state that a power cut destroys.
func (n *otherNode) forgetAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pods = map[string]*tables.DRAAllocation{}
	n.links = map[string]*tables.DRAAllocation{}
	n.journal = map[string]*tables.DRAAllocation{}
}

func sortedRows(rows map[string]*tables.DRAAllocation) []*tables.DRAAllocation {
	return slices.SortedFunc(maps.Values(rows), func(a, b *tables.DRAAllocation) int { return cmp.Compare(a.DeviceName, b.DeviceName) })
}

// start starts a new run of the agent.
func (n *otherNode) start() {
	s := n.sim
	p := newProcess(n.name)
	n.agent = p
	p.kill = n.kill
	allocator := ipam.NewAllocator(fakenode.Complete(ipam.Params{
		Logger: slog.New(&logHandler{sim: s, process: p}), Objects: objects{client{sim: s, process: p, node: n.name}}, Node: n.name,
		Held: func() []*tables.DRAAllocation {
			n.mu.Lock()
			defer n.mu.Unlock()
			return sortedRows(n.journal)
		},
		Metrics: ipam.NewMetrics(),
	}))
	if !s.mutant.keepAll {
		go func() { _ = allocator.Run(withActor(p.ctx, "addresses")) }()
	}
	for i := range otherDevices {
		go n.serve(p, allocator, fmt.Sprint("vf", i))
	}
}

// kill kills the agent. It restarts some time later, if the node has power.
func (n *otherNode) kill() {
	s := n.sim
	p := n.agent
	s.condemn(p)
	n.agent = nil
	p.cancel()
	s.after("the agent of "+n.name+" is started", span{time.Second, 40 * time.Second}, func() {
		if n.agent == nil && n.off.IsZero() {
			n.start()
		}
	})
}

// powerCut stops everything on the node for a while.
func (n *otherNode) powerCut() {
	s := n.sim
	since := time.Now()
	s.note("  %s has no power", n.name)
	n.off = since
	n.forgetAll()
	if n.agent != nil {
		n.kill()
	}
	s.after("the operator looks at "+n.name, span{outOfService, outOfService + time.Minute}, func() {
		if n.off == since {
			go n.orphan()
		}
	})
	s.after(n.name+" is started", span{10 * time.Second, 2 * outOfService}, func() {
		n.off = time.Time{}
		if n.agent == nil {
			n.start()
		}
	})
}

// orphan acts as the operator: it releases the addresses that it has seen of a node that was off for a long time.
func (n *otherNode) orphan() {
	s := n.sim
	server := objects{client{sim: s, process: s.world}}
	ctx := withActor(context.Background(), "operator")
	for !n.off.IsZero() {
		addresses, err := server.OfNode(ctx, n.name)
		for i := range addresses {
			err = cmp.Or(err, server.releaseOn(ctx, n.name, &addresses[i]))
		}
		if err == nil {
			return
		}
		s.sleep(s.world, "operator", span{time.Second, 10 * time.Second}, nil)
	}
}

// serve starts and stops pods on one device, and does the driver's work for them.
func (n *otherNode) serve(p *process, allocator *ipam.Allocator, device string) {
	s := n.sim
	ctx := withActor(p.ctx, device)
	for soon := (span{0, 200 * time.Millisecond}); ; soon = (span{200 * time.Millisecond, 15 * time.Second}) {
		var prepare, release *tables.DRAAllocation
		s.do(&call{process: p, key: "look at " + device, poll: true, takes: soon, effect: func() {
			pod := n.pods[device]
			entry := n.journal[device]
			switch {
			case s.machines != nil:
			case pod == nil && !s.faults.quiet && s.chance(0.5):
				pod = n.newPod(device)
			case pod != nil && (s.faults.quiet || s.chance(0.2)):
				pod = nil
			}
			n.pods[device] = pod
			switch {
			case pod == nil:
				delete(n.pods, device)
				release = entry
			case entry == nil:
				prepare = pod
			case entry.State.Releasing() || entry.ClaimUID != pod.ClaimUID:
				release = entry
			default:
				n.links[device] = entry
			}
		}})
		switch {
		case prepare != nil:
			n.prepare(ctx, p, allocator, prepare)
		case release != nil:
			n.release(ctx, p, allocator, release)
		}
	}
}

func (n *otherNode) newPod(device string) *tables.DRAAllocation {
	name := n.sim.name(n.name + "-pod")
	offer := &types.Offer{}
	for i := range theNetwork.Spec.Subnets {
		set := must(theNetwork.Spec.Addresses(i))
		offer.Subnets = append(offer.Subnets, types.Subnet{Prefix: netip.MustParsePrefix(theNetwork.Spec.Subnets[i].CIDR), Addresses: set})
	}
	return &tables.DRAAllocation{
		DeviceName: device, Pool: poolName, PodName: name, PodUID: kubetypes.UID("uid-" + name), ClaimNamespace: podsNamespace, ClaimName: name,
		ClaimUID: kubetypes.UID("uid-" + name + "-own"), Request: "net",
		Config: types.DeviceConfig{Network: theNetwork.Name, Joined: &types.Network{VLAN: int(theNetwork.Spec.Vlan), Offer: offer}},
	}
}

// note saves the prepared device in the journal.
func (n *otherNode) note(p *process, row *tables.DRAAllocation, settled bool) (err error) {
	s := n.sim
	s.do(&call{process: p, key: fmt.Sprintf("note %s of claim %s, settled %v", row.DeviceName, row.ClaimName, settled), effect: func() {
		if s.chance(s.faults.disk) {
			err = fmt.Errorf("injected: %w", syscall.ENOSPC)
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.journal[row.DeviceName] = row.With(func(r *tables.DRAAllocation) {
			r.Advance(tables.CancelRelease)
			if !settled {
				r.Advance(tables.BeginRelease)
			}
		})
	}})
	return err
}

func (n *otherNode) forget(p *process, row *tables.DRAAllocation) {
	n.sim.do(&call{process: p, key: "forget " + row.DeviceName + " of claim " + row.ClaimName, effect: func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.journal, row.DeviceName)
	}})
}

// prepare sets a device up as the executor does. The device moves into its pod in the next round.
func (n *otherNode) prepare(ctx context.Context, p *process, allocator *ipam.Allocator, row *tables.DRAAllocation) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	note := func(row *tables.DRAAllocation) error { return n.note(p, row, false) }
	if note(row) != nil {
		return
	}
	taken, err := n.sim.mutant.take(ctx, allocator, row, note)
	if err == nil {
		row = taken
		err = n.note(p, row, true)
	}
	if err != nil {
		allocator.Release(context.WithoutCancel(ctx), row)
		n.forget(p, row)
	}
}

// release releases a device as the executor does.
func (n *otherNode) release(ctx context.Context, p *process, allocator *ipam.Allocator, row *tables.DRAAllocation) {
	_ = n.note(p, row, false)
	if n.sim.mutant.returnFirst {
		allocator.Release(ctx, row)
	}
	n.sim.do(&call{process: p, key: row.DeviceName + " comes back to the host", takes: span{time.Millisecond, time.Second}, effect: func() { delete(n.links, row.DeviceName) }})
	allocator.Release(ctx, row)
	n.forget(p, row)
}

// cutOff disconnects a node from the API server for a while.
func (s *sim) cutOff(node string) {
	if s.api.cutOff[node] {
		return
	}
	s.note("  %s is cut off from the API server", node)
	s.api.cutOff[node] = true
	s.after(node+" reaches the API server", span{time.Second, 90 * time.Second}, func() {
		delete(s.api.cutOff, node)
		s.faults.since = time.Now()
	})
}

// goWrongElsewhere injects failures on the other nodes.
func (s *sim) goWrongElsewhere() {
	n := s.others[s.rng.IntN(len(s.others))]
	switch k := s.rng.IntN(100); {
	case k < 30 && n.agent != nil && n.agent.crashIn == 0:
		n.agent.crashIn = 1 + s.rng.IntN(20)
	case k < 40:
		s.cutOff(n.name)
	case k < 43 && n.off.IsZero():
		n.powerCut()
	}
}
