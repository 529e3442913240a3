// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package firewall

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/internal/netpolicy"
)

// hooks are the base chains. Prerouting and postrouting see forwarded packets too, and the real interface in a VRF.
// Their priorities lie outside of NAT, so the rules see the addresses and ports that are on the network.
var hooks = map[string]struct {
	number   nftables.ChainHook
	priority nftables.ChainPriority
}{
	"receive": {unix.NF_INET_PRE_ROUTING, -190},
	"send":    {unix.NF_INET_POST_ROUTING, 190},
	"source":  {unix.NF_INET_LOCAL_OUT, 0},
}

// elementsPerMessage keeps a list of set elements within the 16-bit length of a netlink attribute.
const elementsPerMessage = 400

// builder queues the transaction for one table.
type builder struct {
	*conn
	// suffix distinguishes the chains and sets from those that they replace.
	suffix string
	sets   uint32
	err    error
}

func counterName(d netpolicy.Direction) string { return d.String() + "-drops" }

func (b *builder) build(t Table) {
	b.AddTable(b.table)
	var peers [netpolicy.Directions][]*nftables.Set
	for d := range netpolicy.Directions {
		b.AddObj(&nftables.CounterObj{Table: b.table, Name: counterName(d)})
		peers[d] = b.peerMaps(d, t.Rules[d])
	}
	inbound := b.packets("inbound", netpolicy.Ingress, netpolicy.Egress, family.source, peers)
	outbound := b.packets("outbound", netpolicy.Egress, netpolicy.Ingress, family.destination, peers)

	receive, send := b.hook("receive"), b.hook("send")
	b.rule(receive, named(expr.MetaKeyIIFNAME, t.Interface), goTo(inbound))
	b.rule(send, named(expr.MetaKeyOIFNAME, t.Interface), goTo(outbound))
	for _, member := range t.Members {
		b.rule(receive, named(expr.MetaKeyIIFNAME, member), drop(netpolicy.Ingress))
		b.rule(send, named(expr.MetaKeyOIFNAME, member), drop(netpolicy.Egress))
	}
	if !t.InVRF {
		b.rule(receive, named(expr.MetaKeyIIFNAME, "lo"), accept())
		for _, addr := range t.Addresses {
			b.rule(receive, familyOf(addr).destination(), equals(addr.AsSlice()...), goTo(inbound))
		}
	}
	if source := b.hook("source"); t.CheckSource {
		b.checkSource(source, t)
	}
}

// packets adds the chain for the packets that travel one way. They belong to connections in the direction forward, or
// are replies in connections in the direction reverse. Every packet is checked, so a new policy also ends the
// connections that it forbids.
func (b *builder) packets(name string, forward, reverse netpolicy.Direction, peer func(family) part,
	peers [netpolicy.Directions][]*nftables.Set) *nftables.Chain {
	chain, replies := b.chain(name), b.chain(name+"-replies")
	b.rule(chain, icmpv6(130, 136), accept()) // MLD and neighbor discovery, without redirects
	b.rule(chain, icmpv6(143, 143), accept()) // MLDv2
	b.rule(chain, transport(unix.IPPROTO_IGMP), accept())
	// An open pod tracks connections too. Otherwise its first policy could not tell which side had opened them.
	b.rule(chain, related(), accept())
	b.rule(chain, flows(reply), goTo(replies))
	decide := func(chain *nftables.Chain, d netpolicy.Direction) {
		for i, set := range peers[d] {
			b.rule(chain, peer(families[i]), lookup(set))
		}
		if peers[d] != nil {
			b.rule(chain, drop(d))
		}
	}
	decide(chain, forward)
	decide(replies, reverse)
	return chain
}

// peerMaps adds for each family a map from peers to the chain of their class. It returns nil for an open direction.
func (b *builder) peerMaps(d netpolicy.Direction, filter netpolicy.Filter) (sets []*nftables.Set) {
	if !filter.Isolated {
		return nil
	}
	verdicts := make([]*expr.Verdict, len(filter.Classes))
	for i, ports := range filter.Classes {
		verdicts[i] = b.class(fmt.Sprintf("%s-ports%d", d, i), ports)
	}
	for _, f := range families {
		var elements []nftables.SetElement
		for _, span := range filter.Spans {
			if familyOf(span.From()) != f {
				continue
			}
			start := nftables.SetElement{Key: span.From().AsSlice(), VerdictData: verdicts[span.Class]}
			elements = append(elements, start)
			if end := span.To().Next(); end.IsValid() {
				elements = append(elements, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
			}
		}
		sets = append(sets, b.set(&nftables.Set{
			Name: fmt.Sprintf("%s-%s", d, f.name), KeyType: f.key, IsMap: true, DataType: nftables.TypeVerdict,
		}, elements))
	}
	return sets
}

// class returns the verdict that accepts connections to the ports.
func (b *builder) class(name string, ports []netpolicy.PortRange) *expr.Verdict {
	if ports[0].Protocol == netpolicy.AnyProtocol {
		return &expr.Verdict{Kind: expr.VerdictAccept}
	}
	chain := b.chain(name)
	for _, p := range protocols {
		ranges := slices.DeleteFunc(slices.Clone(ports), func(r netpolicy.PortRange) bool { return r.Protocol != p.name })
		if len(ranges) > 0 {
			allowed := b.amongPorts(fmt.Sprintf("%s-%s", name, p.name), ranges)
			b.rule(chain, flows(original), transport(p.number), header(destinationPort, 2), allowed, accept())
			b.rule(chain, flows(reply), transport(p.number), header(sourcePort, 2), allowed, accept())
		}
	}
	return &expr.Verdict{Kind: expr.VerdictJump, Chain: chain.Name}
}

func (b *builder) amongPorts(name string, ranges []netpolicy.PortRange) part {
	key := func(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }
	if len(ranges) == 1 {
		return between(key(ranges[0].First), key(ranges[0].Last))
	}
	var elements []nftables.SetElement
	for _, r := range ranges {
		elements = append(elements, nftables.SetElement{Key: key(r.First)})
		if r.Last < math.MaxUint16 {
			elements = append(elements, nftables.SetElement{Key: key(r.Last + 1), IntervalEnd: true})
		}
	}
	return lookup(b.set(&nftables.Set{Name: name, KeyType: nftables.TypeInetService}, elements))
}

// checkSource keeps the pod from posing as a peer. With IP_FREEBIND, that needs no capability.
func (b *builder) checkSource(chain *nftables.Chain, t Table) {
	ipv6 := familyOf(netip.IPv6Unspecified())
	b.rule(chain, ipv6.source(), within(netip.MustParsePrefix("fe80::/10")), accept())
	for _, addr := range append([]netip.Addr{netip.IPv6Unspecified()}, t.Addresses...) {
		b.rule(chain, familyOf(addr).source(), equals(addr.AsSlice()...), accept())
	}
	for _, f := range families {
		if slices.ContainsFunc(t.Addresses, func(addr netip.Addr) bool { return familyOf(addr) == f }) {
			b.rule(chain, named(expr.MetaKeyOIFNAME, t.Interface), f.only(), drop(netpolicy.Egress))
		}
	}
}

// hook returns an empty base chain.
func (b *builder) hook(name string) *nftables.Chain {
	h := hooks[name]
	chain := b.AddChain(&nftables.Chain{
		Table: b.table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: &h.number, Priority: &h.priority,
		Policy: ptr.To(nftables.ChainPolicyAccept),
	})
	b.FlushChain(chain)
	return chain
}

func (b *builder) chain(name string) *nftables.Chain {
	return b.AddChain(&nftables.Chain{Table: b.table, Name: name + b.suffix})
}

func (b *builder) rule(chain *nftables.Chain, parts ...part) {
	b.AddRule(&nftables.Rule{Table: b.table, Chain: chain, Exprs: slices.Concat(parts...)})
}

// set adds a set of intervals. It chooses the ID itself, because the library's counter is not safe for concurrent use.
func (b *builder) set(set *nftables.Set, elements []nftables.SetElement) *nftables.Set {
	b.sets++
	set.Table, set.ID, set.Name, set.Interval = b.table, b.sets, set.Name+b.suffix, true
	b.err = cmp.Or(b.err, b.AddSet(set, nil))
	for chunk := range slices.Chunk(elements, elementsPerMessage) {
		b.err = cmp.Or(b.err, b.SetAddElements(set, chunk))
	}
	return set
}
