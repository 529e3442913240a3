// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netpolicy

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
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
	// namespaces is nil for the policy's own namespace.
	namespaces, pods labels.Selector
}

func parseSelector(namespaces, pods *metav1.LabelSelector) (s *selector, err error) {
	s = &selector{}
	if s.pods, err = metav1.LabelSelectorAsSelector(cmp.Or(pods, &metav1.LabelSelector{})); err != nil {
		return nil, fmt.Errorf("podSelector: %w", err)
	}
	text := canonical(s.pods)
	if namespaces != nil {
		if s.namespaces, err = metav1.LabelSelectorAsSelector(namespaces); err != nil {
			return nil, fmt.Errorf("namespaceSelector: %w", err)
		}
		text += canonical(s.namespaces)
	}
	s.key = fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
	return s, nil
}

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

	selectors map[string]*selector
	// named has the port names of egress rules. A value is true if the name applies to pods that no selector matches.
	named map[string]bool
}

// NewScope picks the policies for a network from those of one namespace.
func NewScope(policies []*Policy, network string, attachments []string) Scope {
	return scopeOf(slices.DeleteFunc(slices.Clone(policies), func(p *Policy) bool {
		return !p.IsFor(network, attachments)
	}))
}

func scopeOf(policies []*Policy) Scope {
	slices.SortFunc(policies, func(a, b *Policy) int { return cmp.Compare(a.Name, b.Name) })
	s := Scope{Policies: policies, selectors: map[string]*selector{}, named: map[string]bool{}}
	size := 0
	for _, p := range policies {
		size += p.size
	}
	if size > MaxSize {
		s.Refused = fmt.Errorf("the namespace's policies have %d entries (peers times ports, summed over all rules), "+
			"at most %d are allowed: merge or remove rules", size, MaxSize)
		return s
	}
	for _, p := range policies {
		for d := range Directions {
			for _, r := range p.rules[d] {
				s.collect(d, r)
			}
		}
	}
	if len(s.selectors) > MaxSelectors {
		s.Refused = fmt.Errorf("the namespace's policies have %d distinct peer selectors, at most %d are allowed: "+
			"give the peers a common label", len(s.selectors), MaxSelectors)
	}
	return s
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

// Namespace holds one namespace's addresses on a network.
type Namespace struct {
	Name   string
	Labels labels.Set
	Pods   map[netip.Addr]Pod
}

// Peers returns the addresses that the policies refer to, sorted. An error refuses the whole scope.
func (s Scope) Peers(namespaces []Namespace) ([]v2alpha1.PolicyPeer, error) {
	if s.Refused != nil {
		return nil, s.Refused
	}
	var peers []v2alpha1.PolicyPeer
	keys, matches := slices.Sorted(maps.Keys(s.selectors)), 0
	for _, namespace := range namespaces {
		var selectors []*selector
		for _, key := range keys {
			sel := s.selectors[key]
			if sel.namespaces == nil && namespace.Name == s.Policies[0].Namespace ||
				sel.namespaces != nil && sel.namespaces.Matches(namespace.Labels) {
				selectors = append(selectors, sel)
			}
		}
		if len(selectors) == 0 && len(s.named) == 0 {
			continue
		}
		for addr, pod := range namespace.Pods {
			peer := s.match(pod, selectors)
			if n := len(peer.Selectors) + len(peer.Ports); n > 0 {
				peer.Address = addr.String()
				peers, matches = append(peers, peer), matches+n
			}
			if matches > MaxMatches {
				return nil, fmt.Errorf("the selectors and port names of the namespace's policies match more than %d "+
					"addresses in total: narrow them, or use ipBlock", MaxMatches)
			}
		}
	}
	slices.SortFunc(peers, func(a, b v2alpha1.PolicyPeer) int { return cmp.Compare(a.Address, b.Address) })
	return peers, nil
}

func (s Scope) match(pod Pod, selectors []*selector) (peer v2alpha1.PolicyPeer) {
	for _, sel := range selectors {
		if sel.pods.Matches(pod.Labels) {
			peer.Selectors = append(peer.Selectors, sel.key)
		}
	}
	for key, number := range pod.Ports {
		if anyPod, used := s.named[key]; anyPod || used && len(peer.Selectors) > 0 {
			if peer.Ports == nil {
				peer.Ports = NamedPorts{}
			}
			peer.Ports[key] = number
		}
	}
	return peer
}

// Each returns a scope for each policy, to find out which of them decides.
func (s Scope) Each() []Scope {
	each := make([]Scope, len(s.Policies))
	for i, p := range s.Policies {
		each[i] = scopeOf([]*Policy{p})
		each[i].Refused = s.Refused
	}
	return each
}

// ReadsNamespaceLabels reports whether the labels of a peer's namespace can matter in the direction.
func (p *Policy) ReadsNamespaceLabels(d Direction) bool {
	return slices.ContainsFunc(p.rules[d], func(r rule) bool {
		return slices.ContainsFunc(r.peers, func(p peer) bool {
			return p.selector != nil && p.selector.namespaces != nil && !p.selector.namespaces.Empty()
		})
	})
}

// PeerSetName names the object that lists an address for a namespace. Shards keep each write small.
func PeerSetName(network, namespace, address string) string {
	return fmt.Sprintf("%s.%s.%x", network, namespace, crc32.ChecksumIEEE([]byte(address))%16)
}

// OwnerSetName names the object that records the pod of an address while any peer set lists that address.
func OwnerSetName(network, address string) string {
	return fmt.Sprintf("%s.owners-%02x", network, crc32.ChecksumIEEE([]byte(address))%256)
}

// CheckStrict returns an error if a pod has a way around the rules that the network does not tolerate.
func CheckStrict(network string, enforcement *v2alpha1.PolicyEnforcement, bypass string) error {
	if enforcement == nil || enforcement.Mode != v2alpha1.PolicyStrict || bypass == "" {
		return nil
	}
	return fmt.Errorf("network %s refuses pods that can bypass its policies, and %s, or set the network's "+
		"spec.policy.mode to %s", network, bypass, v2alpha1.PolicyBestEffort)
}
