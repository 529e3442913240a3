// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// hooks are the base chains. Prerouting and postrouting see forwarded packets too, and the real interface in a VRF.
// Their priorities lie outside of NAT, so the rules see the addresses and ports that are on the network.
// The bridge family numbers its hooks alike. There the priorities follow connection tracking and precede br_netfilter.
var hooks = map[string]struct {
	number   nftables.ChainHook
	priority nftables.ChainPriority
}{
	"receive": {unix.NF_INET_PRE_ROUTING, -190},
	"send":    {unix.NF_INET_POST_ROUTING, 190},
	"source":  {unix.NF_INET_LOCAL_OUT, 0},
	// A bridge does not tell a guest's frames from others until it has chosen their port.
	"guest-source": {unix.NF_INET_POST_ROUTING, 180},
}

// elementsPerMessage keeps a list of set elements within the 16-bit length of a netlink attribute.
const elementsPerMessage = 400

// builder queues the changes to one table.
type builder struct {
	*conn
	kernel Kernel
	t      Table
	// suffix distinguishes the chains and sets from those that they replace.
	suffix string
	sets   uint32
	// inbound and outbound apply the rules to the packets of the interface.
	inbound, outbound *nftables.Chain
	// dropped records dropped packets, and counted lists the counters. [builder.drop] adds both.
	dropped *nftables.Chain
	counted []traffic.Cause
	err     error
}

// prepare queues the table with its sets and the policy's chains. No packet reaches them before [builder.activate].
func (c *conn) prepare(k Kernel, t Table, before Generation) *builder {
	b := &builder{conn: c, kernel: k, t: t, suffix: fmt.Sprintf("-g%d", before+1)}
	b.AddTable(b.table)
	if t.Layer == IP || t.Layer == Bridge {
		b.policy()
	}
	return b
}

// activate replaces the rules of the hooks, and commits.
func (b *builder) activate() error {
	switch b.t.Layer {
	case IP:
		b.buildIP()
	case Bridge:
		b.buildBridge()
	case Raw:
		b.buildRaw()
	case ClosedBridge:
		b.rule(b.hook("receive"), indexed(expr.MetaKeyIIF, b.t.Index), b.drop(traffic.PolicyBridgeIngress))
		b.rule(b.hook("send"), indexed(expr.MetaKeyOIF, b.t.Index), b.drop(traffic.PolicyBridgeEgress))
	}
	return b.commit()
}

// commit sends what is queued as one transaction.
func (b *builder) commit() error {
	if b.err != nil {
		return b.err
	}
	err := b.Flush()
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno // without the name of the system call
	}
	return err
}

func (b *builder) buildIP() {
	t := b.t
	receive, send, source := b.hook("receive"), b.hook("send"), b.hook("source")
	if t.CheckSource {
		b.acceptOwnSources(source)
	}
	match := func(in, out part) {
		b.rule(receive, in, goTo(b.inbound))
		b.rule(send, out, goTo(b.outbound))
		for _, f := range families {
			if t.CheckSource && t.hasAddress(f) {
				b.rule(source, out, b.only(f), b.drop(traffic.StrictSource))
			}
		}
	}
	match(named(expr.MetaKeyIIFNAME, t.Interface), named(expr.MetaKeyOIFNAME, t.Interface))
	if t.Index != 0 {
		match(indexed(expr.MetaKeyIIF, t.Index), indexed(expr.MetaKeyOIF, t.Index))
	}
	for _, member := range t.Members {
		b.rule(receive, named(expr.MetaKeyIIFNAME, member), b.deny(netpolicy.Ingress))
		b.rule(send, named(expr.MetaKeyOIFNAME, member), b.deny(netpolicy.Egress))
	}
	if !t.InVRF {
		b.rule(receive, named(expr.MetaKeyIIFNAME, "lo"), accept())
		for _, addr := range t.Addresses {
			b.rule(receive, b.destination(familyOf(addr)), equals(addr.AsSlice()...), goTo(b.inbound))
		}
	}
}

func (t Table) hasAddress(f family) bool {
	return slices.ContainsFunc(t.Addresses, func(addr netip.Addr) bool { return familyOf(addr) == f })
}

// policy adds the chains inbound and outbound.
func (b *builder) policy() {
	var peers [netpolicy.Directions][]*nftables.Set
	for d := range netpolicy.Directions {
		peers[d] = b.peerMaps(d, b.t.Rules[d])
	}
	b.inbound = b.packets("inbound", netpolicy.Ingress, netpolicy.Egress, b.source, peers)
	b.outbound = b.packets("outbound", netpolicy.Egress, netpolicy.Ingress, b.destination, peers)
}

// packets adds the chain for the packets that travel one way. A packet passes if the direction forward allows it, or if
// it is a reply in a connection that the direction reverse allows. Every packet is checked, so a new policy also ends
// the connections that it forbids.
func (b *builder) packets(name string, forward, reverse netpolicy.Direction, peer func(family) part,
	peers [netpolicy.Directions][]*nftables.Set) *nftables.Chain {
	chain := b.chain(name)
	// An open pod tracks connections too. Otherwise its first policy could not tell which side had opened them.
	b.rule(chain, inState(expr.CtStateBitRELATED), accept()) // ICMP errors
	if peers[forward] == nil {
		return chain
	}
	acceptAllowed := func(chain *nftables.Chain, d netpolicy.Direction) {
		for i, set := range peers[d] {
			b.rule(chain, peer(families[i]), lookup(set))
		}
		if peers[d] == nil {
			b.rule(chain, accept())
		}
	}
	replies := b.chain(name + "-replies")
	acceptAllowed(replies, reverse)

	b.rule(chain, icmpv6(130, 136), accept()) // MLD and neighbor discovery, without redirects
	b.rule(chain, icmpv6(143, 143), accept()) // MLDv2
	b.rule(chain, transport(unix.IPPROTO_IGMP), accept())
	acceptAllowed(chain, forward)
	b.rule(chain, isReply(), jumpTo(replies))
	b.rule(chain, isReply(), b.deny(reverse))
	// With one UDP port at both ends, as in GTP or SIP, the kernel takes whoever happened to send first for the client.
	b.rule(chain, transport(unix.IPPROTO_UDP), inState(expr.CtStateBitESTABLISHED), equalPorts(), jumpTo(replies))
	b.rule(chain, b.deny(forward))
	return chain
}

// peerMaps adds for each family a map from peers to the chain of their class. It returns nil for an open direction.
func (b *builder) peerMaps(d netpolicy.Direction, filter netpolicy.Filter) (sets []*nftables.Set) {
	if !filter.Isolated {
		return nil
	}
	verdicts := make([]*expr.Verdict, len(filter.Classes))
	for i, ports := range filter.Classes {
		verdicts[i] = b.class(d, fmt.Sprintf("%s-ports%d", d, i), ports)
	}
	for _, f := range families {
		sets = append(sets, b.set(&nftables.Set{
			Name: fmt.Sprintf("%s-%s", d, f.name), KeyType: f.key, IsMap: true, DataType: nftables.TypeVerdict,
		}, peerElements(filter, f, verdicts)))
	}
	return sets
}

// peerElements is a sequence because a list would take megabytes for each pod of a large policy.
func peerElements(filter netpolicy.Filter, f family, verdicts []*expr.Verdict) iter.Seq[nftables.SetElement] {
	return func(yield func(nftables.SetElement) bool) {
		for _, span := range filter.Spans {
			if familyOf(span.From()) != f {
				continue
			}
			if !yield(nftables.SetElement{Key: span.From().AsSlice(), VerdictData: verdicts[span.Class]}) {
				return
			}
			if end := span.To().Next(); end.IsValid() && !yield(nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true}) {
				return
			}
		}
	}
}

// class returns the verdict that accepts the packets to the ports, and those from the ports that travel the other way.
func (b *builder) class(d netpolicy.Direction, name string, ports []netpolicy.PortRange) *expr.Verdict {
	if ports[0].Protocol == netpolicy.AnyProtocol {
		return &expr.Verdict{Kind: expr.VerdictAccept}
	}
	chain := b.chain(name)
	toServer := arriving()
	toClient := leaving()
	if d == netpolicy.Egress {
		toServer, toClient = toClient, toServer
	}
	for _, p := range protocols {
		var ranges []netpolicy.PortRange
		for _, r := range ports {
			if r.Protocol == p.name {
				ranges = append(ranges, r)
			}
		}
		if len(ranges) > 0 {
			allowed := b.amongPorts(fmt.Sprintf("%s-%s", name, p.name), ranges)
			b.rule(chain, toServer, transport(p.number), header(destinationPort, 2), allowed, accept())
			b.rule(chain, toClient, transport(p.number), header(sourcePort, 2), allowed, accept())
		}
	}
	return &expr.Verdict{Kind: expr.VerdictJump, Chain: chain.Name}
}

func (b *builder) amongPorts(name string, ranges []netpolicy.PortRange) part {
	if len(ranges) == 1 {
		return between(bigEndian(ranges[0].First), bigEndian(ranges[0].Last))
	}
	var elements []nftables.SetElement
	for _, r := range ranges {
		elements = append(elements, nftables.SetElement{Key: bigEndian(r.First)})
		if r.Last < math.MaxUint16 {
			elements = append(elements, nftables.SetElement{Key: bigEndian(r.Last + 1), IntervalEnd: true})
		}
	}
	return lookup(b.set(&nftables.Set{Name: name, KeyType: nftables.TypeInetService}, slices.Values(elements)))
}

// acceptOwnSources begins a chain that keeps the pod from posing as a peer. With IP_FREEBIND, posing needs no
// capability.
func (b *builder) acceptOwnSources(chain *nftables.Chain) {
	b.rule(chain, b.source(ipv6), linkLocal(), accept())
	for _, addr := range append([]netip.Addr{netip.IPv6Unspecified()}, b.t.Addresses...) {
		b.rule(chain, b.source(familyOf(addr)), equals(addr.AsSlice()...), accept())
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
func (b *builder) set(set *nftables.Set, elements iter.Seq[nftables.SetElement]) *nftables.Set {
	b.sets++
	set.Table = b.table
	set.ID = b.sets
	set.Name = set.Name + b.suffix
	set.Interval = true
	b.keepFirstError(b.AddSet(set, nil))
	var chunk []nftables.SetElement
	for element := range elements {
		chunk = append(chunk, element)
		if len(chunk) == elementsPerMessage {
			b.keepFirstError(b.SetAddElements(set, chunk))
			chunk = chunk[:0] // The library has encoded them.
		}
	}
	if len(chunk) > 0 {
		b.keepFirstError(b.SetAddElements(set, chunk))
	}
	return set
}

func (b *builder) keepFirstError(err error) {
	if b.err == nil {
		b.err = err
	}
}
