// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// This file chooses which test pods probe each other. A port is one interface of a node, with a test pod on it.
//
// Take five nodes with the ports A to E, where the switch has put C and D into the wrong VLAN. In the first round, each
// port probes its gateway and the next two ports: A probes B and C, B probes C and D, and so on around the ring.
// The probes that pass connect the ports into two islands, {A, B, E} and {C, D}. The first island is the best one,
// because it reaches the gateway. In the second round, C and D each probe two ports of the best island. These probes
// fail too, so C and D are really cut off, and do not only have failed neighbors in the ring.

const (
	// fanOut is the number of ports that each port probes in one step.
	fanOut = 2
	// replyWait covers the three attempts of address resolution.
	replyWait = 5 * time.Second
)

// prober runs a request in a port's pod.
type prober interface {
	probe(ctx context.Context, from *port, request probe.Request) (probe.Response, error)
}

// check is a probe of a gateway or of another port.
type check struct {
	// to is nil for a gateway.
	from, to *port
	probe.Target
	probe.Result
	// sent is when the probe with that result began, or zero before the first.
	sent time.Time
}

func (c *check) passesFullMTU() bool { return c.Largest >= c.MTU }

// reaches accepts a gateway that answers only ARP or neighbor discovery, as many virtual routers do.
func (c *check) reaches() bool { return c.Largest > 0 || (c.to == nil && c.Resolved) }

// group holds the ports of one segment that have routes to each other in one IP family.
type group struct {
	ipv6   bool
	ports  []*port
	checks []*check
}

// measure probes in two rounds, with a constant number of probes per port. The first round covers the gateways and a
// ring of the ports, and is repeated while a switch port may still be starting. Failed ports cut that ring, so in the
// second round, the pieces probe the best piece.
func measure(ctx context.Context, prober prober, ports []*port, progress io.Writer) ([]*group, error) {
	m := measurement{prober: prober, ports: ports, progress: progress}
	if err := m.awaitCarriers(ctx); err != nil {
		return nil, err
	}
	forwarding := time.Now().Add(forwardingWait)
	m.groups = append(groupsOf(usable(ports), false), groupsOf(usable(ports), true)...)
	if err := m.runRound(ctx, (*group).planRing); err != nil {
		return nil, err
	}
	if err := m.repeatEarlyFailures(ctx, forwarding); err != nil {
		return nil, err
	}
	if err := m.runRound(ctx, (*group).planRetries); err != nil {
		return nil, err
	}
	return m.groups, nil
}

// measurement is the state of one call of [measure].
type measurement struct {
	prober   prober
	ports    []*port
	groups   []*group
	progress io.Writer
}

// runRound plans further checks in each group, and runs them.
func (m *measurement) runRound(ctx context.Context, plan func(*group)) error {
	for _, g := range m.groups {
		plan(g)
	}
	checks := m.checks(func(c *check) bool { return c.sent.IsZero() })
	if len(checks) == 0 {
		return nil
	}
	fmt.Fprintf(m.progress, "Probing %d paths\n", len(checks))
	return m.run(ctx, checks)
}

// checks returns the matching checks of all groups.
func (m *measurement) checks(matches func(*check) bool) (checks []*check) {
	for _, g := range m.groups {
		checks = append(checks, filter(g.checks, matches)...)
	}
	return checks
}

// run runs the checks, and takes the ports whose pods have failed out of their groups.
func (m *measurement) run(ctx context.Context, checks []*check) error {
	bySender := map[*port][]*check{}
	for _, c := range checks {
		bySender[c.from] = append(bySender[c.from], c)
	}
	senders := filter(m.ports, func(p *port) bool { return bySender[p] != nil })
	if err := send(ctx, m.prober, senders, bySender); err != nil {
		return err
	}
	for _, g := range m.groups {
		g.keep(usable(g.ports))
	}
	return nil
}

// send reads the link of each port and runs the port's checks.
func send(ctx context.Context, prober prober, ports []*port, checks map[*port][]*check) error {
	return forEach(ctx, ports, func(p *port) error {
		request := probe.Request{Interface: p.podIfName, Wait: replyWait}
		for _, c := range checks[p] {
			request.Targets = append(request.Targets, c.Target)
		}
		sent := time.Now()
		response, err := prober.probe(ctx, p, request)
		if err != nil {
			p.err = fmt.Errorf("cannot run the probe in its pod: %w", err)
			return nil
		}
		p.link = response.Link
		for i, c := range checks[p] {
			c.Result = response.Results[i]
			c.sent = sent
		}
		return nil
	})
}

func groupsOf(ports []*port, ipv6 bool) (groups []*group) {
	for _, p := range ports {
		address := p.link.Address(ipv6)
		if !address.IsValid() {
			continue
		}
		i := slices.IndexFunc(groups, func(g *group) bool {
			first := g.ports[0]
			return first.segment == p.segment && first.link.HasRouteTo(address) && p.link.HasRouteTo(first.link.Address(ipv6))
		})
		if i < 0 {
			i = len(groups)
			groups = append(groups, &group{ipv6: ipv6})
		}
		groups[i].ports = append(groups[i].ports, p)
	}
	return groups
}

// keep removes all other ports and their checks.
func (g *group) keep(ports []*port) {
	kept := map[*port]bool{}
	for _, p := range ports {
		kept[p] = true
	}
	g.ports = ports
	g.checks = filter(g.checks, func(c *check) bool { return kept[c.from] && (c.to == nil || kept[c.to]) })
}

func (g *group) planRing() {
	for i, p := range g.ports {
		for _, gateway := range p.gateways(g.ipv6) {
			g.checks = append(g.checks, &check{from: p, Target: probe.Target{Address: gateway, MTU: p.link.MTU}})
		}
		g.planPeers(p, g.ports, i+1)
	}
}

func (g *group) planRetries() {
	for _, islands := range [][]*island{g.islands((*check).reaches), g.islands((*check).passesFullMTU)} {
		for i := 1; i < len(islands); i++ {
			for j, p := range islands[i].ports {
				g.planPeers(p, islands[0].ports, i+j)
			}
		}
	}
}

// planPeers lets a port probe the next candidates on other nodes, from an index on. Traffic within a node may never
// reach the switch.
func (g *group) planPeers(from *port, candidates []*port, start int) {
	planned := 0
	for i := 0; i < len(candidates) && planned < fanOut; i++ {
		to := candidates[(start+i)%len(candidates)]
		if address := to.link.Address(g.ipv6); to.Node != from.Node && from.link.HasRouteTo(address) {
			target := probe.Target{Address: address, MTU: min(from.link.MTU, to.link.MTU)}
			g.checks = append(g.checks, &check{from: from, to: to, Target: target})
			planned++
		}
	}
}

// gateways returns the next hops of the pod's routes, and the gateway of its subnet, which no route may use.
func (p *port) gateways(ipv6 bool) []netip.Addr {
	gateways := filter(p.link.NextHops, func(a netip.Addr) bool { return a.Is6() == ipv6 })
	for _, s := range p.segment.Subnets {
		subnet, _ := netip.ParsePrefix(s.CIDR) // an invalid prefix contains nothing
		gateway, err := netip.ParseAddr(s.Gateway)
		if err == nil && subnet.Contains(p.link.Address(ipv6)) && p.link.HasRouteTo(gateway) &&
			!slices.Contains(gateways, gateway) {
			gateways = append(gateways, gateway)
		}
	}
	return gateways
}

// island holds ports that passed checks connect.
type island struct {
	ports []*port
	// gateway is 1 if a port has passed the check of a gateway, and otherwise 0.
	gateway int
}

// compareIslands puts the island first that is more likely to be wired correctly.
func compareIslands(a, b *island) int { return cmp.Or(b.gateway-a.gateway, len(b.ports)-len(a.ports)) }

// islands returns the connected components of the group, the best one first.
func (g *group) islands(passed func(*check) bool) (islands []*island) {
	neighbors := map[*port][]*port{}
	for _, c := range filter(g.checks, passed) {
		neighbors[c.from] = append(neighbors[c.from], c.to)
		neighbors[c.to] = append(neighbors[c.to], c.from)
	}
	of := map[*port]*island{}
	var visit func(*port, *island)
	visit = func(p *port, i *island) {
		if p == nil { // The check is of a gateway.
			i.gateway = 1
		} else if of[p] == nil {
			of[p] = i
			for _, next := range neighbors[p] {
				visit(next, i)
			}
		}
	}
	for _, p := range g.ports {
		if of[p] == nil {
			islands = append(islands, &island{})
			visit(p, islands[len(islands)-1])
		}
		of[p].ports = append(of[p].ports, p)
	}
	slices.SortStableFunc(islands, compareIslands)
	return islands
}
