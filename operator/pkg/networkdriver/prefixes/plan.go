// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package prefixes gives nodes their prefixes in the perNode subnets of networks.
//
// A prefix takes two steps. First the administrator, an agent or this package requests it in the spec of the node's
// CiliumNetworkDriverPrefixSet. When the request has come back through the watch and overlaps nothing in another set,
// this package assigns it in the status. A watch delivers writes in order, so whoever sees the later of two overlapping
// requests also sees the earlier one. A stale cache or a second leader therefore cannot assign a prefix twice.
package prefixes

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reasons of a set's condition Ready and a network's condition PrefixesAssigned.
const (
	reasonAssigned  = "Assigned"
	reasonPending   = "Pending"
	reasonExhausted = "Exhausted"
	reasonOverlap   = "Overlap"
	reasonNotListed = "NotListed"
	reasonInvalid   = "Invalid"
)

type prefixSet = v2alpha1.CiliumNetworkDriverPrefixSet

// node is what decides which prefixes a node needs.
type node struct {
	labels map[string]string
	pools  []string
}

// state is the input of a plan. The plan does not change it.
type state struct {
	// network is valid.
	network *v2alpha1.CiliumNetworkDriverNetwork
	// nodes, sets and used are keyed by node. used holds the addresses of pods.
	nodes map[string]node
	sets  map[string]*prefixSet
	used  map[string][]netip.Addr
}

// Report describes the prefixes of one generation of a network.
type Report struct {
	// Condition is the network's condition PrefixesAssigned.
	Condition metav1.Condition
	// Addresses are the allocatable addresses of all assigned prefixes.
	Addresses *netipx.IPSet
}

// write is a changed set. Either its spec or its status has changed.
type write struct {
	set      *prefixSet
	isStatus bool
}

// fault is the reason why a node lacks a prefix.
type fault struct{ reason, message string }

var pending = fault{reasonPending, "the operator is assigning prefixes"}

type planner struct {
	state
	subnets   []*subnet
	holders   *holders
	addresses netipx.IPSetBuilder
	writes    []write
	// hasNode is true once a node has turned out to need a prefix.
	hasNode bool
}

// plan returns the next write for each set that needs one, and the report that is true after those writes.
func plan(s state) ([]write, Report) {
	p := &planner{state: s}
	for _, spec := range s.network.Spec.Subnets {
		if spec.PerNode != nil {
			p.subnets = append(p.subnets, &subnet{NetworkSubnet: spec, cidr: spec.Prefix()})
		}
	}
	p.holders = newHolders(s, func(prefix netip.Prefix) bool { return p.subnetOf(prefix) != nil })
	names := slices.Collect(maps.Keys(s.nodes))
	names = slices.AppendSeq(names, maps.Keys(s.sets))
	slices.Sort(names)
	var problems []fault
	for _, name := range slices.Compact(names) {
		if found := p.planNode(name); len(found) > 0 {
			problems = append(problems, fault{found[0].reason, "node " + name + ": " + found[0].message})
		}
	}
	if len(problems) == 0 && !p.hasNode {
		problems = []fault{{reasonPending, problem.Sprintf("no node needs a prefix yet").
			Fix("check that some node has the network's pools, and matches the nodeSelector of a perNode subnet")}}
	}
	report := Report{Condition: condition(v2alpha1.ConditionPrefixesAssigned, s.network.Generation, problems)}
	report.Addresses, _ = p.addresses.IPSet() // it got only valid sets
	return p.writes, report
}

// condition reports the first of the problems that does not pass by itself.
func condition(kind string, generation int64, problems []fault) metav1.Condition {
	c := metav1.Condition{Type: kind, Status: metav1.ConditionTrue, Reason: reasonAssigned, ObservedGeneration: generation}
	if len(problems) > 0 {
		first := problems[0]
		if i := slices.IndexFunc(problems, func(p fault) bool { return p.reason != reasonPending }); i >= 0 {
			first = problems[i]
		}
		c.Status = metav1.ConditionFalse
		c.Reason = first.reason
		c.Message = first.message
	}
	if len(problems) > 1 {
		c.Message += fmt.Sprintf(" (and %d more)", len(problems)-1)
	}
	return c
}

func (p *planner) subnetOf(prefix netip.Prefix) *subnet {
	if i := slices.IndexFunc(p.subnets, func(s *subnet) bool { return ipspec.Covers(s.cidr, prefix) }); i >= 0 {
		return p.subnets[i]
	}
	return nil
}

func isGenerated(set *prefixSet) bool { return set.Labels[v2alpha1.LabelGenerated] == "true" }

func (p *planner) planNode(name string) []fault {
	stored, exists := p.sets[name]
	if !exists {
		stored = v2alpha1.NewPrefixSet(p.network.Name, name)
	}
	needs := p.needsOf(p.nodes[name])
	p.hasNode = p.hasNode || len(needs) > 0
	if len(needs) > 0 && len(stored.Name) > validation.DNS1123SubdomainMaxLength {
		return []fault{{reasonInvalid,
			problem.Sprintf("the names of the network and the node are too long together").Fix("shorten one")}}
	}
	set := stored.DeepCopy()
	lacking := p.request(set, needs)
	assigned, refused := p.assign(stored)
	problems := append(refused, lacking...)
	isExhausted := slices.ContainsFunc(lacking, func(p fault) bool { return p.reason == reasonExhausted })
	switch {
	case !slices.Equal(set.Spec.Prefixes, stored.Spec.Prefixes), !exists && isExhausted: // the agent reads the reason
		p.writes = append(p.writes, write{set: set})
		return append(lacking, pending)
	case exists:
		set.Status.Assigned = assigned
		meta.SetStatusCondition(&set.Status.Conditions, condition(v2alpha1.ConditionReady, set.Generation, problems))
		if !equality.Semantic.DeepEqual(set.Status, stored.Status) {
			p.writes = append(p.writes, write{set: set, isStatus: true})
		}
	}
	return problems
}

// needsOf returns the node's subnets, grouped by rail and IP family. The node needs one prefix in each group.
func (p *planner) needsOf(n node) (needs [][]*subnet) {
	allowed := p.network.Spec.Pools
	if wish := p.network.Spec.Wish(); wish != nil {
		allowed = []string{wish.Attribute}
	}
	for _, s := range p.subnets {
		isOnPool := func(pool string) bool {
			if pool == s.Pool {
				return true
			}
			return s.Pool == "" && (len(allowed) == 0 || slices.Contains(allowed, pool))
		}
		if !s.Selects(n.labels) || !slices.ContainsFunc(n.pools, isOnPool) {
			continue
		}
		i := slices.IndexFunc(needs, func(group []*subnet) bool {
			return group[0].Pool == s.Pool && group[0].cidr.Addr().Is4() == s.cidr.Addr().Is4()
		})
		if i < 0 {
			i = len(needs)
			needs = append(needs, nil)
		}
		needs[i] = append(needs[i], s)
	}
	return needs
}

// request adds a carved prefix to the set's spec for each need that the spec does not meet.
func (p *planner) request(set *prefixSet, needs [][]*subnet) (problems []fault) {
	spec := &set.Spec
	var met []*subnet
	spec.Prefixes = slices.DeleteFunc(spec.Prefixes, func(requested v2alpha1.NodePrefix) bool {
		s := p.subnetOf(requested.Prefix())
		met = append(met, s)
		return s == nil && isGenerated(set)
	})
	isMet := func(s *subnet) bool { return slices.Contains(met, s) }
	for _, group := range needs {
		if slices.ContainsFunc(group, isMet) {
			continue
		}
		var carved []*subnet
		for _, s := range group {
			if s.Source() == v2alpha1.PrefixCarved {
				carved = append(carved, s)
			}
		}
		switch prefix, ok := p.choose(set, carved); {
		case ok:
			spec.Prefixes = append(spec.Prefixes, v2alpha1.NodePrefix{CIDR: prefix.String()})
		case len(carved) > 0:
			problems = append(problems, fault{reasonExhausted,
				problem.Sprintf("subnet %s has no free /%d", carved[0].cidr, carved[0].PerNode.PrefixLength).
					Fix("enlarge it or add a subnet")})
		case group[0].Source() == v2alpha1.PrefixListed:
			problems = append(problems, fault{reasonNotListed, problem.Sprintf("no prefix of subnet %s is listed",
				group[0].cidr).
				Fix("add one to %s %s", v2alpha1.PrefixSetKind, set.Name)})
		}
	}
	return problems
}

// choose returns a prefix of one of the subnets. If someone has overwritten or deleted the node's set, the node's former
// prefix comes first, because its pods and its switch port still use it.
func (p *planner) choose(set *prefixSet, subnets []*subnet) (netip.Prefix, bool) {
	for _, s := range subnets {
		former := assignedPrefixes(set)
		for _, addr := range p.used[set.Spec.Node] {
			former = append(former, netip.PrefixFrom(addr, int(s.PerNode.PrefixLength)).Masked())
		}
		for _, prefix := range former {
			if s.allows(prefix) && p.holders.rival(holder{prefix, set.Spec.Node, byRequest}) == nil {
				return prefix, true
			}
		}
	}
	for _, s := range subnets {
		if prefix, ok := s.carve(p.holders); ok {
			return prefix, true
		}
	}
	return netip.Prefix{}, false
}

// assign returns the requested prefixes that the node may use, and why it may not use the others.
func (p *planner) assign(set *prefixSet) (assigned []string, problems []fault) {
	before := assignedPrefixes(set)
	for _, requested := range set.Spec.Prefixes {
		refuse := func(reason, why string) {
			problems = append(problems, fault{reason,
				problem.Sprintf("prefix %s %s", requested.CIDR, why).
					Fix("correct %s %s", v2alpha1.PrefixSetKind, set.Name)})
		}
		own := holder{requested.Prefix(), set.Spec.Node, byRequest}
		if slices.Contains(before, own.prefix) {
			own.by = byAssignment
		}
		if s := p.subnetOf(own.prefix); s == nil {
			refuse(reasonInvalid, "is in no perNode subnet of the network")
		} else if _, addresses, err := s.ForPrefix(requested); err != nil {
			refuse(reasonInvalid, err.Error())
		} else if rival := p.holders.rival(own); rival != nil {
			refuse(reasonOverlap, "overlaps "+rival.String())
		} else {
			assigned = append(assigned, requested.CIDR)
			p.addresses.AddSet(addresses)
		}
	}
	return assigned, problems
}

func assignedPrefixes(set *prefixSet) (prefixes []netip.Prefix) {
	for _, text := range set.Status.Assigned {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}
