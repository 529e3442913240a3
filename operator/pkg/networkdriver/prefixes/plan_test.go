// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package prefixes

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const oneRail = `{subnets: [{cidr: 10.0.0.0/29, perNode: {prefixLength: 31, gatewayOffset: 1}}]}`

// newState returns a network and nodes that have the pools r0 to r7.
func newState(tb testing.TB, spec string, nodes ...string) state {
	s := state{
		network: &v2alpha1.CiliumNetworkDriverNetwork{},
		nodes:   map[string]node{}, sets: map[string]*prefixSet{}, used: map[string][]netip.Addr{},
	}
	s.network.Name = "net"
	s.change(tb, spec)
	s.join(nodes...)
	return s
}

func (s state) change(tb testing.TB, spec string) {
	s.network.Spec = v2alpha1.CiliumNetworkDriverNetworkSpec{NamespaceSelector: &v2alpha1.LabelSelector{}}
	require.NoError(tb, yaml.UnmarshalStrict([]byte(spec), &s.network.Spec))
	require.NoError(tb, s.network.Validate())
}

func (s state) join(nodes ...string) {
	for _, name := range nodes {
		s.nodes[name] = node{map[string]string{"name": name}, []string{"r0", "r1", "r2", "r3", "r4", "r5", "r6", "r7"}}
	}
}

// list replaces the spec of a node's set, as an administrator does.
func (s state) list(name string, cidrs ...string) {
	set := v2alpha1.NewPrefixSet("net", name)
	set.Labels = nil
	if s.sets[name] != nil {
		set.Status = s.sets[name].Status
	}
	for _, cidr := range cidrs {
		set.Spec.Prefixes = append(set.Spec.Prefixes, v2alpha1.NodePrefix{CIDR: cidr})
	}
	s.sets[name] = set
}

// converge applies plans until one has no writes.
func (s state) converge(tb testing.TB) Report {
	for pass := 0; ; pass++ {
		require.Less(tb, pass, 5, "the plans do not converge")
		writes, report := plan(s)
		if len(writes) == 0 {
			return report
		}
		for _, w := range writes {
			s.sets[w.set.Spec.Node] = w.set
		}
	}
}

func (s state) requireResult(t *testing.T, prefixes, condition string) {
	t.Helper()
	c := s.converge(t).Condition
	assigned := map[string][]string{}
	for name, set := range s.sets {
		assigned[name] = set.Status.Assigned
	}
	require.Equal(t, "map["+prefixes+"]", fmt.Sprint(assigned))
	require.Contains(t, c.Reason+": "+c.Message, condition)
}

func TestEachRailAndFamily(t *testing.T) {
	s := newState(t, `
rails: [{pool: r0}, {pool: r1}, {pool: elsewhere}]
subnets:
- {cidr: 10.0.0.0/16, pool: r0, perNode: {prefixLength: 31, gatewayOffset: 1}, exclude: [10.0.0.2]}
- {cidr: "fd00::/48", pool: r0, perNode: {prefixLength: 127}, exclude: ["fd00::/64"]}
- {cidr: 10.1.0.0/16, pool: r1, perNode: {prefixLength: 24}, nodeSelector: {matchLabels: {name: b}}}
- {cidr: 10.2.0.0/16, pool: elsewhere, perNode: {prefixLength: 24}}`, "a", "b")
	s.nodes["without-pools"] = node{}
	s.requireResult(t, "a:[10.0.0.0/31 fd00:0:0:1::/127] b:[10.0.0.4/31 fd00:0:0:1::2/127 10.1.0.0/24]", "Assigned")
	require.EqualValues(t, 2*(1+2)+254, v2alpha1.CountAddresses(s.converge(t).Addresses))
}

func TestNotAssignedBeforeANodeHasThePool(t *testing.T) {
	s := newState(t, oneRail)
	s.nodes["a"] = node{}
	s.requireResult(t, "", "Pending: no node needs a prefix yet")
	s.join("a")
	s.requireResult(t, "a:[10.0.0.0/31]", "Assigned")
}

func TestExhaustion(t *testing.T) {
	s := newState(t, oneRail, "b", "c", "d")
	s.list("c", "10.0.0.0/30")
	const before = "b:[10.0.0.4/31] c:[10.0.0.0/30] d:[10.0.0.6/31]"
	s.requireResult(t, before, "Assigned")
	s.join("a")
	s.requireResult(t, "a:[] "+before, "Exhausted: node a: subnet 10.0.0.0/29 has no free /31")
	s.change(t, `{subnets: [{cidr: 10.0.0.0/29, perNode: {prefixLength: 30}}, {cidr: 10.9.0.0/24, perNode: {prefixLength: 28}}]}`)
	s.requireResult(t, "a:[10.9.0.0/28] "+before, "Assigned")
}

func TestListed(t *testing.T) {
	s := newState(t, `{subnets: [{cidr: 10.0.0.0/16, perNode: {source: Listed, gatewayOffset: 2}}]}`, "a", "b")
	s.list("b", "10.0.1.0/24")
	s.requireResult(t, "b:[10.0.1.0/24]", "NotListed: node a: no prefix of subnet 10.0.0.0/16 is listed")
	for cidr, condition := range map[string]string{
		"10.0.1.0/24":   "Overlap: node a: prefix 10.0.1.0/24 overlaps prefix 10.0.1.0/24 of node b",
		"10.0.1.128/25": "Overlap",
		"10.0.0.0/20":   "Overlap",
		"10.0.0.0/8":    "Invalid: node a: prefix 10.0.0.0/8 is in no perNode subnet",
		"10.0.2.0/31":   "is too small for gatewayOffset 2",
	} {
		s.list("a", cidr)
		s.requireResult(t, "a:[] b:[10.0.1.0/24]", condition)
	}

	// A prefix moves to another node only after its last pod has gone.
	s.used["b"] = []netip.Addr{netip.MustParseAddr("10.0.1.77")}
	s.list("a", "10.0.1.0/24")
	s.list("b", "10.0.3.0/24")
	s.requireResult(t, "a:[] b:[10.0.3.0/24]", "overlaps address 10.0.1.77, which a pod on node b still has")
	clear(s.used)
	s.requireResult(t, "a:[10.0.1.0/24] b:[10.0.3.0/24]", "Assigned")
}

func TestNodeKeepsItsPrefix(t *testing.T) {
	s := newState(t, oneRail, "b", "c")
	s.converge(t)
	s.used["b"] = []netip.Addr{netip.MustParseAddr("10.0.0.0")}
	delete(s.sets, "b")
	s.list("c")
	s.join("a")
	s.requireResult(t, "a:[10.0.0.4/31] b:[10.0.0.0/31] c:[10.0.0.2/31]", "Assigned")
}

// Plans from arbitrarily old caches, of which only some writes succeed, never assign an address to two nodes.
func TestStalePlansAssignNothingTwice(t *testing.T) {
	compared := 0
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newState(t, oneRail)
		var history []state
		for range 60 {
			switch name := fmt.Sprint(random.IntN(4)); random.IntN(8) {
			case 0:
				s.list(name, []string{"10.0.0.0/30", "10.0.0.2/31", "10.0.0.4/31"}[random.IntN(3)])
			case 1:
				delete(s.sets, name)
			default:
				s.join(name)
			}
			history = append(history, state{s.network, maps.Clone(s.nodes), maps.Clone(s.sets), nil})
			old := history[max(0, len(history)-1-random.IntN(6))]
			writes, _ := plan(old)
			for _, w := range writes {
				if name := w.set.Spec.Node; s.sets[name] == old.sets[name] && random.IntN(4) > 0 {
					s.sets[name] = w.set
				}
			}
			var all []netip.Prefix
			for _, set := range s.sets {
				all = append(all, assignedPrefixes(set)...)
			}
			for i, prefix := range all {
				for _, other := range all[:i] {
					require.False(t, prefix.Overlaps(other), "seed %d: %v", seed, all)
					compared++
				}
			}
		}
	}
	require.Greater(t, compared, 1000)
}

func largeState(tb testing.TB) state {
	var rails, subnets string
	for i := range 8 {
		rails += fmt.Sprintf("{pool: r%d},", i)
		subnets += fmt.Sprintf("{cidr: 10.%d.0.0/16, pool: r%[1]d, perNode: {prefixLength: 31, gatewayOffset: 0}},", i)
	}
	s := newState(tb, "{rails: ["+rails+"], subnets: ["+subnets+"]}")
	for i := range 5000 {
		s.join(fmt.Sprint("node", i))
	}
	return s
}

func TestFiveThousandNodes(t *testing.T) {
	report := largeState(t).converge(t)
	require.Equal(t, reasonAssigned, report.Condition.Reason)
	require.EqualValues(t, 5000*8, v2alpha1.CountAddresses(report.Addresses))
}

// BenchmarkPlan measures one pass over 5,000 nodes with 8 rails.
func BenchmarkPlan(b *testing.B) {
	s := largeState(b)
	s.converge(b)
	for b.Loop() {
		plan(s)
	}
}

func TestNodeGetsAnAdditionalListedPrefix(t *testing.T) {
	s := newState(t, `{subnets: [{cidr: 10.0.0.0/24, perNode: {prefixLength: 30}}]}`, "a")
	s.requireResult(t, "a:[10.0.0.0/30]", "Assigned")
	s.change(t, `{subnets: [{cidr: 10.0.0.0/24, perNode: {prefixLength: 27}}]}`)
	set := s.sets["a"]
	set.Spec.Prefixes = append(set.Spec.Prefixes, v2alpha1.NodePrefix{CIDR: "10.0.0.32/27"})
	s.requireResult(t, "a:[10.0.0.0/30 10.0.0.32/27]", "Assigned")
}
