// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Limits of the policies of one namespace for one network.
const (
	// MaxSize limits the sum of the policies, the except entries, and each rule's peers times its ports.
	MaxSize = 10_000
	// MaxSelectors limits the distinct selectors of peers.
	MaxSelectors = 256
	// MaxMatches limits the pairs of an address and a selector or port name that matches it.
	MaxMatches = 100_000
)

// selector selects peers.
type selector struct {
	// key identifies the selector in peer sets. It depends only on the selector, so an agent never combines a changed
	// policy with the addresses of its former version. Agents and operators of all releases must agree on it.
	key string
	// remoteKey replaces key for addresses on the policy's other networks, so it also depends on [Policy.For].
	remoteKey string
	// namespaces is nil for the policy's own namespace.
	namespaces, pods labels.Selector
}

func parseSelector(namespaces, pods *metav1.LabelSelector) (s *selector, err error) {
	s = &selector{}
	s.pods, err = metav1.LabelSelectorAsSelector(cmp.Or(pods, &metav1.LabelSelector{}))
	if err != nil {
		return nil, fmt.Errorf("podSelector: %w", err)
	}
	text := canonical(s.pods)
	if namespaces != nil {
		s.namespaces, err = metav1.LabelSelectorAsSelector(namespaces)
		if err != nil {
			return nil, fmt.Errorf("namespaceSelector: %w", err)
		}
		text += canonical(s.namespaces)
	}
	s.key = digest(text)
	return s, nil
}

func digest(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// canonical differs from String in that it also orders several requirements for one label.
func canonical(s labels.Selector) string {
	requirements, _ := s.Requirements()
	var texts []string
	for _, r := range requirements {
		texts = append(texts, r.String())
	}
	slices.Sort(texts)
	return fmt.Sprintf("%q", texts)
}

// Scope holds the policies of one namespace for one network.
type Scope struct {
	// Policies are sorted by name.
	Policies []*Policy
	// Refused is the reason why none of the policies allows anything, or nil.
	Refused error

	network     string
	attachments Attachments
	selectors   map[string]*selector
	// named has the port names of egress rules. A value is true if the name applies to pods that no selector matches.
	named map[string]bool
}

// NewScope picks the policies for a network from those of one namespace.
func NewScope(policies []*Policy, network string, attachments Attachments) Scope {
	policies = slices.Clone(policies)
	policies = slices.DeleteFunc(policies, func(p *Policy) bool { return !attachments.IsFor(p, network) })
	slices.SortFunc(policies, func(a, b *Policy) int { return cmp.Compare(a.Name, b.Name) })
	s := Scope{
		Policies: policies, network: network, attachments: attachments,
		selectors: map[string]*selector{}, named: map[string]bool{},
	}
	size := 0
	for _, p := range policies {
		size += p.size
	}
	if size > MaxSize {
		s.Refused = problem.Errorf("the namespace's policies have %d entries (peers times ports, summed over all "+
			"rules), at most %d are allowed", size, MaxSize).
			Fix("merge or remove rules")
		return s
	}
	for _, p := range policies {
		for d := range Directions {
			for _, r := range p.rules[d] {
				s.collect(d, r)
			}
		}
	}
	s.Refused = checkSelectors(s.selectors)
	return s
}

func checkSelectors(selectors map[string]*selector) error {
	if len(selectors) <= MaxSelectors {
		return nil
	}
	return problem.Errorf("the namespace's policies have %d distinct peer selectors, at most %d are allowed",
		len(selectors), MaxSelectors).
		Fix("give the peers a common label")
}

func (s Scope) collect(d Direction, r rule) {
	for _, peer := range r.peers {
		if peer.selector != nil {
			s.selectors[peer.selector.key] = peer.selector
		}
		for _, key := range r.named {
			if d == Egress {
				s.named[key] = s.named[key] || peer.block != nil
			}
		}
	}
}

// Each returns a scope for each policy, to find out which of them decides.
func (s Scope) Each() []Scope {
	each := make([]Scope, len(s.Policies))
	for i, p := range s.Policies {
		each[i] = NewScope([]*Policy{p}, s.network, s.attachments)
		each[i].Refused = s.Refused
	}
	return each
}

// EachRule divides a scope from [Scope.Each] into one for each rule of the direction, in the order of the policy's spec.
func (s Scope) EachRule(d Direction) (each []Scope) {
	for _, r := range s.Policies[0].rules[d] {
		single := *s.Policies[0]
		single.rules = [Directions][]rule{}
		single.rules[d] = []rule{r}
		if s.Refused == nil {
			each = append(each, NewScope([]*Policy{&single}, s.network, s.attachments))
		}
	}
	return each
}

// Selecting returns the policies that select a pod, and what else [Scope.Rules] reads for it.
func (s Scope) Selecting(pod Pod) (policies []*Policy, readsPeers, readsPorts bool) {
	for _, p := range s.Policies {
		if !p.Selects(pod) {
			continue
		}
		policies = append(policies, p)
		hasName := func(r rule) bool { return len(r.named) > 0 }
		readsPeers = readsPeers || p.SelectsPeers(Ingress) || p.SelectsPeers(Egress) ||
			slices.ContainsFunc(p.rules[Egress], hasName)
		readsPorts = readsPorts || slices.ContainsFunc(p.rules[Ingress], hasName)
	}
	return policies, readsPeers, readsPorts
}

// SelectsPeers reports whether the policy has a peer selector in the direction.
func (p *Policy) SelectsPeers(d Direction) bool {
	return p.hasSelector(d, func(*selector) bool { return true })
}

// ReadsNamespaceLabels reports whether the labels of a peer's namespace can matter in the direction.
func (p *Policy) ReadsNamespaceLabels(d Direction) bool {
	return p.hasSelector(d, func(s *selector) bool { return s.namespaces != nil && !s.namespaces.Empty() })
}

func (p *Policy) hasSelector(d Direction, test func(*selector) bool) bool {
	for _, r := range p.rules[d] {
		for _, peer := range r.peers {
			if peer.selector != nil && test(peer.selector) {
				return true
			}
		}
	}
	return false
}

// Bypass is a way around the rules. It is zero if there is none.
type Bypass struct {
	// Cause includes the fix.
	Cause string
	// OnlyNetRaw is true if the pod cannot change the rules, but can open packet sockets.
	OnlyNetRaw bool
}

// CheckStrict returns an error if a pod has a way around the rules that the network does not tolerate.
func CheckStrict(network string, enforcement *v2alpha1.PolicyEnforcement, bypass string) error {
	if enforcement == nil || enforcement.Mode != v2alpha1.PolicyStrict || bypass == "" {
		return nil
	}
	return fmt.Errorf("network %s refuses pods that can bypass its policies, and %s, or set the network's "+
		"spec.policy.mode to %s", network, bypass, v2alpha1.PolicyBestEffort)
}

// ErrOpenGuest refuses the pod of a virtual machine on a Strict network.
var ErrOpenGuest = errors.New("the frames of the pod's virtual machine cannot be filtered")
