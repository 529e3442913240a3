// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"
)

var seeds = flag.Uint64("seeds", 25, "number of random sets of policies")

// The networks share a subnet. Two of them have the names of NetworkAttachmentDefinitions.
var randomNetworks, randomDefinitions = []string{"n", "m", "k"}, []string{"x/n", "x/m", "w/n", "w/m", "z/n"}

func TestRandomPolicies(t *testing.T) {
	s := newSegment(t, "x/a x/b x/c+guest w/a w/b+netfilter w/c z/a /outside")
	s.enforce()
	s.pinNeighbors()
	for _, h := range s.pods() {
		for _, name := range []string{"timeout", "timeout_stream"} {
			require.NoError(t, h.sysctl(t, "netfilter/nf_conntrack_udp_"+name, "3600"))
		}
	}
	open := func(p probe) bool { return !p.from.closed && !p.to.closed }
	s.require(open, s.flows()...) // from now on, each pod takes one end of each flow for its client
	verdicts := map[bool]int{}
	for seed := range *seeds {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s.tb = t
			r := rand.New(rand.NewPCG(seed, 0))
			s.attachments = map[string][]string{}
			for _, definition := range randomDefinitions {
				if i := r.IntN(len(randomNetworks) + 1); i < len(randomNetworks) {
					s.attachments[randomNetworks[i]] = append(s.attachments[randomNetworks[i]], definition)
				}
			}
			for _, h := range s.pods() {
				h.network = randomNetworks[max(0, r.IntN(len(randomNetworks)+1)-1)]
				t.Logf("%s/%s is on %s, which lists %s", h.namespace, h.name, h.network, s.attachments[h.network])
			}
			policies := randomPolicies(r)
			t.Log(strings.Join(policies, "\n"))
			e := newEvaluator(t, s, policies)
			s.enforce(policies...)
			s.require(func(p probe) bool {
				allowed := open(p) && e.allows(p)
				verdicts[allowed]++
				return allowed
			}, append(s.probes(s.protocols, probedPorts...), s.flows()...)...)
		}) {
			return
		}
	}
	t.Logf("%d probes allowed, %d denied", verdicts[true], verdicts[false])
}

func randomPolicies(r *rand.Rand) (policies []string) {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	list := func(most int, item func() string) string {
		items := make([]string, r.IntN(most+1))
		for i := range items {
			items[i] = item()
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	selector := func(key string, values ...string) string {
		return pick("{}", fmt.Sprintf("{matchLabels: {%s: %s}}", key, pick(values...)),
			fmt.Sprintf("{matchExpressions: [{key: %s, operator: %s, values: [%s, %s]}]}",
				key, pick("In", "NotIn"), pick(values...), pick(values...)),
			fmt.Sprintf("{matchExpressions: [{key: %s, operator: %s}]}", pick(key, "other"), pick("Exists", "DoesNotExist")))
	}
	pods := func() string { return "podSelector: " + selector("pod", "a", "b", "c") }
	namespaces := func() string { return "namespaceSelector: " + selector("ns", "x", "w", "z") }
	block := func(all, base string, bits int) string {
		cidr := func() string { return fmt.Sprintf("'%s%d/%d'", base, r.IntN(9), bits-r.IntN(3)) }
		return fmt.Sprintf("ipBlock: {cidr: %s, except: %s}", pick(all, cidr()), list(2, cidr))
	}
	peer := func() string {
		return "{" + pick(pods(), namespaces(), pods()+", "+namespaces(),
			block("0.0.0.0/0", "192.0.2.", 32), block("'::/0'", "2001:db8::", 128)) + "}"
	}
	port := func() string {
		first := 79 + r.IntN(5)
		return "{" + pick("", "protocol: TCP, ", "protocol: UDP, ", "protocol: UDP, ", "protocol: SCTP, ") +
			pick("", "port: web", "port: dns", fmt.Sprint("port: ", first),
				fmt.Sprintf("port: %d, endPort: %d", first, first+r.IntN(3))) + "}"
	}
	rules := func(field string) string {
		return list(3, func() string { return fmt.Sprintf("{%s: %s, ports: %s}", field, list(3, peer), list(3, port)) })
	}
	name := func() string { return pick("n", "n", pick(randomNetworks...), pick(randomDefinitions...)) }
	for range 3 + r.IntN(6) {
		policies = append(policies, fmt.Sprintf("%s for %s: %s, policyTypes: [%s], ingress: %s, egress: %s",
			pick("x", "x", "w", "z"), pick(name(), name()+","+name(), name()+","+name()+","+name()), pods(),
			pick("", "Ingress", "Egress", "Ingress, Egress"), rules("from"), rules("to")))
	}
	return policies
}

// evaluator applies the definition of NetworkPolicy to one probe. It must use neither package netpolicy nor the
// libraries with which that package matches labels and addresses.
type evaluator struct {
	namespaces map[string]map[string]string
	policies   map[string][]evaluatedPolicy
}

type evaluatedPolicy struct {
	networkingv1.NetworkPolicySpec
	networks map[string]bool
}

func newEvaluator(t *testing.T, s *segment, policies []string) evaluator {
	e := evaluator{s.namespaces, map[string][]evaluatedPolicy{}}
	for _, text := range policies {
		head, spec, _ := strings.Cut(text, ":")
		namespace, names, _ := strings.Cut(head, " for ")
		p := evaluatedPolicy{networks: map[string]bool{}}
		require.NoError(t, yaml.UnmarshalStrict([]byte("{"+spec+"}"), &p.NetworkPolicySpec))
		for name := range strings.SplitSeq(names, ",") {
			meant := name
			for network, listed := range s.attachments {
				if slices.Contains(listed, name) || slices.Contains(listed, namespace+"/"+name) {
					meant = network
				}
			}
			p.networks[meant] = true
		}
		e.policies[namespace] = append(e.policies[namespace], p)
	}
	return e
}

// allows reports whether both ends pass a probe. In a flow with one port at both ends, either end can be the client.
func (e evaluator) allows(p probe) bool {
	if p.port != sharedPort {
		return e.passes(p, "Egress") && e.passes(p, "Ingress")
	}
	back := p
	back.from, back.to, back.source, back.target = p.to, p.from, p.target, p.source
	return (e.passes(p, "Egress") || e.passes(back, "Ingress")) && (e.passes(p, "Ingress") || e.passes(back, "Egress"))
}

func (e evaluator) passes(p probe, direction networkingv1.PolicyType) bool {
	self := p.to
	other := p.from
	address := p.source
	if direction == "Egress" {
		self = p.from
		other = p.to
		address = p.target
	}
	inCIDR := func(cidr string) bool {
		_, network, _ := net.ParseCIDR(cidr)
		return network.Contains(address.AsSlice())
	}
	policies := slices.DeleteFunc(slices.Clone(e.policies[self.namespace]),
		func(p evaluatedPolicy) bool { return !p.networks[self.network] })
	// The ports of a pod have names only on the networks that these policies name.
	hasNames := p.to.namespace != "" &&
		slices.ContainsFunc(policies, func(policy evaluatedPolicy) bool { return policy.networks[p.to.network] })
	var spec evaluatedPolicy
	isPeer := func(peer networkingv1.NetworkPolicyPeer) bool {
		switch {
		case peer.IPBlock != nil:
			return inCIDR(peer.IPBlock.CIDR) && !slices.ContainsFunc(peer.IPBlock.Except, inCIDR)
		case other.namespace == "" || !spec.networks[other.network],
			peer.PodSelector != nil && !selects(*peer.PodSelector, other.labels):
			return false
		case peer.NamespaceSelector == nil:
			return other.namespace == self.namespace
		}
		return selects(*peer.NamespaceSelector, e.namespaces[other.namespace])
	}
	isPort := func(port networkingv1.NetworkPolicyPort) bool {
		switch {
		case string(ptr.Deref(port.Protocol, "TCP")) != p.protocol:
			return false
		case port.Port == nil:
			return true
		case port.Port.StrVal != "":
			return hasNames && int(p.to.ports[p.protocol+"/"+port.Port.StrVal]) == p.port
		}
		return int(port.Port.IntVal) <= p.port && p.port <= int(ptr.Deref(port.EndPort, port.Port.IntVal))
	}
	isolated := false
	allowed := false
	try := func(of networkingv1.PolicyType, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) {
		allowed = allowed || of == direction &&
			(len(peers) == 0 || slices.ContainsFunc(peers, isPeer)) && (len(ports) == 0 || slices.ContainsFunc(ports, isPort))
	}
	for _, spec = range policies {
		byDefault := len(spec.PolicyTypes) == 0 && (direction == "Ingress" || len(spec.Egress) > 0)
		if !selects(spec.PodSelector, self.labels) || !byDefault && !slices.Contains(spec.PolicyTypes, direction) {
			continue
		}
		isolated = true
		for _, rule := range spec.Ingress {
			try("Ingress", rule.From, rule.Ports)
		}
		for _, rule := range spec.Egress {
			try("Egress", rule.To, rule.Ports)
		}
	}
	return !isolated || allowed
}

func selects(selector metav1.LabelSelector, labels map[string]string) bool {
	for key, value := range selector.MatchLabels {
		if labels[key] != value {
			return false
		}
	}
	return !slices.ContainsFunc(selector.MatchExpressions, func(r metav1.LabelSelectorRequirement) bool {
		value, exists := labels[r.Key]
		in := slices.Contains(r.Values, value)
		return !map[string]bool{"In": in, "NotIn": !in, "Exists": exists, "DoesNotExist": !exists}[string(r.Operator)]
	})
}
