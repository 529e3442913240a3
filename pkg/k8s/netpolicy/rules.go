// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Overlapping rules multiply. These limits bound the kernel memory and the CPU time of one direction of one pod.
const (
	maxClasses    = 2_000
	maxPortRanges = 50_000
	maxSteps      = 5_000_000
)

var errTooComplex = problem.Errorf("the policies give the pod too many distinct combinations of peers and ports").
	Fix("let fewer rules overlap")

// Rules is what a pod may do on one interface. The zero value allows everything.
type Rules [Directions]Filter

// Filter decides about the connections of one direction with two lookups, however many rules there are: the peer's
// address gives a class, and the class has the allowed ports.
type Filter struct {
	// Isolated is false if all connections are allowed.
	Isolated bool
	// Spans are sorted and do not overlap.
	Spans []Span
	// Classes are distinct, sorted lists of ports.
	Classes [][]PortRange
}

// Span is a range of peers of one class.
type Span struct {
	netipx.IPRange
	Class int
}

// Allows reports whether the filter passes a connection with the peer.
func (f Filter) Allows(peer netip.Addr, protocol corev1.Protocol, port uint16) bool {
	return !f.Isolated || hasPort(f.PortsFor(peer), protocol, port)
}

// PortsFor returns the ports that an isolated direction allows with the peer.
func (f Filter) PortsFor(peer netip.Addr) []PortRange {
	if i := slices.IndexFunc(f.Spans, func(s Span) bool { return s.Contains(peer) }); i >= 0 {
		return f.Classes[f.Spans[i].Class]
	}
	return nil
}

func hasPort(ports []PortRange, protocol corev1.Protocol, port uint16) bool {
	return slices.ContainsFunc(ports, func(r PortRange) bool {
		return r.Protocol == AnyProtocol || (r.Protocol == protocol && r.First <= port && port <= r.Last)
	})
}

// HasPort reports whether a rule of the direction has a port of the server, for whichever peers.
func (p *Policy) HasPort(d Direction, server Pod, protocol corev1.Protocol, port uint16) bool {
	for _, r := range p.rules[d] {
		if hasPort(slices.Concat(r.ports, server.Ports.resolve(r.named)), protocol, port) {
			return true
		}
	}
	return false
}

// Rules computes the rules of a pod from the result of [Scope.Peers]. The rules are always fit to install. The error
// explains why they allow less than the policies ask for.
func (s Scope) Rules(pod Pod, peers []v2alpha1.PolicyPeer) (rules Rules, refusal error) {
	var allowed [Directions][]rule
	for _, p := range s.Policies {
		if !p.Selects(pod) {
			continue
		}
		for d := range Directions {
			rules[d].Isolated = rules[d].Isolated || p.isolates[d]
			allowed[d] = append(allowed[d], p.rules[d]...)
		}
		switch {
		case s.Refused != nil:
			refusal = s.Refused
		case p.Invalid != nil:
			refusal = fmt.Errorf("policy %s is invalid: %w", p.Name, p.Invalid)
		}
	}
	for d := range Directions {
		if s.Refused != nil || len(allowed[d]) == 0 {
			continue
		}
		c := newCompiler(peers)
		for _, r := range allowed[d] {
			if d == Ingress {
				c.allow(r.peers, slices.Concat(r.ports, pod.Ports.resolve(r.named)))
			} else {
				c.allow(r.peers, r.ports)
				c.allowNamed(r)
			}
		}
		if filter, err := c.filter(); err != nil {
			refusal = err
		} else {
			rules[d] = filter
		}
	}
	return rules, refusal
}

// grant allows ports for ranges of addresses.
type grant struct {
	ranges []netipx.IPRange
	ports  []PortRange
}

// destination is a peer that has named ports.
type destination struct {
	grant
	v2alpha1.PolicyPeer
}

// compiler turns the rules of one direction into a [Filter].
type compiler struct {
	grants       []*grant
	bySelector   map[string]*grant
	destinations []*destination
	steps        int
}

func newCompiler(peers []v2alpha1.PolicyPeer) *compiler {
	c := &compiler{bySelector: map[string]*grant{}}
	for _, peer := range peers {
		addr, err := netip.ParseAddr(peer.Address)
		if err != nil {
			continue // a damaged entry allows nothing
		}
		single := netipx.IPRangeFrom(addr, addr)
		for _, key := range peer.Selectors {
			g := c.bySelector[key]
			if g == nil {
				g = &grant{}
				c.grants = append(c.grants, g)
				c.bySelector[key] = g
			}
			g.ranges = append(g.ranges, single)
		}
		if len(peer.Ports) > 0 {
			d := &destination{grant{ranges: []netipx.IPRange{single}}, peer}
			c.grants = append(c.grants, &d.grant)
			c.destinations = append(c.destinations, d)
		}
	}
	return c
}

func (c *compiler) allow(peers []peer, ports []PortRange) {
	for _, peer := range peers {
		if peer.block != nil {
			c.grants = append(c.grants, &grant{peer.block.Ranges(), slices.Clone(ports)})
			continue
		}
		for _, key := range []string{peer.selector.key, peer.selector.remoteKey} {
			if g := c.bySelector[key]; g != nil {
				g.ports = append(g.ports, ports...)
			}
		}
	}
}

// allowNamed resolves the port names of an egress rule in each destination.
func (c *compiler) allowNamed(r rule) {
	c.steps += len(c.destinations) * len(r.peers) * len(r.named)
	if len(r.named) == 0 || c.steps > maxSteps {
		return
	}
	for _, d := range c.destinations {
		if slices.ContainsFunc(r.peers, d.isIn) {
			d.ports = mergePorts(append(d.ports, NamedPorts(d.Ports).resolve(r.named)...))
		}
	}
}

// isIn reports whether a rule's peer includes the destination.
func (d *destination) isIn(p peer) bool {
	if p.block != nil {
		return p.block.ContainsRange(d.ranges[0])
	}
	return slices.Contains(d.Selectors, p.selector.key) || slices.Contains(d.Selectors, p.selector.remoteKey)
}

// edge is an address at which a grant starts (+1) or no longer applies (-1).
type edge struct {
	at            netip.Addr
	grant, change int
}

func (c *compiler) edges() (edges []edge) {
	for i, g := range c.grants {
		g.ports = mergePorts(g.ports)
		if len(g.ports) == 0 {
			continue
		}
		for _, r := range g.ranges {
			edges = append(edges, edge{r.From(), i, +1})
			if next := r.To().Next(); next.IsValid() {
				edges = append(edges, edge{next, i, -1})
			} else if r.To().Is4() {
				edges = append(edges, edge{netip.IPv6Unspecified(), i, -1}) // IPv6 sorts after IPv4
			}
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return a.at.Compare(b.at) })
	return edges
}

// filter sweeps over the address space. The same grants apply everywhere between two edges.
func (c *compiler) filter() (Filter, error) {
	f := Filter{Isolated: true}
	edges := c.edges()
	portRanges := 0
	active := map[int]int{}
	classOfGrants := map[string]int{}
	classOfPorts := map[string]int{}
	for i, e := range edges {
		active[e.grant] += e.change
		if active[e.grant] == 0 {
			delete(active, e.grant)
		}
		if len(active) == 0 || (i+1 < len(edges) && edges[i+1].at == e.at) {
			continue
		}
		grants := slices.Sorted(maps.Keys(active))
		class := memoized(classOfGrants, fmt.Sprint(grants), func() int {
			ports := c.union(grants)
			return memoized(classOfPorts, fmt.Sprint(ports), func() int {
				f.Classes = append(f.Classes, ports)
				portRanges = portRanges + len(ports)
				return len(f.Classes) - 1
			})
		})
		c.steps += len(grants)
		if c.steps > maxSteps || len(f.Classes) > maxClasses || portRanges > maxPortRanges {
			return Filter{}, errTooComplex
		}
		first := e.at
		last := netipx.PrefixLastIP(netip.PrefixFrom(e.at, 0))
		if i+1 < len(edges) && edges[i+1].at.Is4() == first.Is4() {
			last = edges[i+1].at.Prev()
		}
		if n := len(f.Spans) - 1; n >= 0 && f.Spans[n].Class == class && f.Spans[n].To().Next() == first {
			first = f.Spans[n].From()
			f.Spans = f.Spans[:n]
		}
		f.Spans = append(f.Spans, Span{netipx.IPRangeFrom(first, last), class})
	}
	if c.steps > maxSteps {
		return Filter{}, errTooComplex
	}
	return f, nil
}

func (c *compiler) union(grants []int) (ports []PortRange) {
	for _, i := range grants {
		ports = append(ports, c.grants[i].ports...)
	}
	c.steps += len(ports)
	return mergePorts(ports)
}

func memoized(known map[string]int, key string, compute func() int) int {
	value, found := known[key]
	if !found {
		value = compute()
		known[key] = value
	}
	return value
}
