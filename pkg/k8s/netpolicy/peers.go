// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Network holds the pods on one network.
type Network struct {
	// Namespaces have the addresses that selectors may match.
	Namespaces []Namespace
	// Used has those addresses, and also the ones whose pod is in doubt.
	Used sets.Set[netip.Addr]
	// Admits reports whether a namespace may join the network, and so may learn its addresses. Nil admits all.
	Admits func(namespace string) bool
}

// Selects reports whether a network, which may be nil, selects a namespace with the labels.
func Selects(n *v2alpha1.CiliumNetworkDriverNetwork, namespace labels.Set) bool {
	if n == nil {
		return false
	}
	selector, err := metav1.LabelSelectorAsSelector(n.Spec.NamespaceSelector.AsLabelSelector())
	return err == nil && selector.Matches(namespace)
}

// Namespace holds one namespace's addresses on a network.
type Namespace struct {
	Name   string
	Labels labels.Set
	Pods   map[netip.Addr]Pod
	// Services has for the address of a Service all pods that can have it. It counts for each of them, so that a move
	// changes no rule.
	Services map[netip.Addr][]Pod
}

// addresses yields each address with the pods that it counts for.
func (n Namespace) addresses(yield func(netip.Addr, []Pod) bool) {
	one := make([]Pod, 1)
	for addr, pod := range n.Pods {
		one[0] = pod
		if !yield(addr, one) {
			return
		}
	}
	maps.All(n.Services)(yield)
}

// Networks returns the scope's own network, followed by those of the given networks that its policies also name and
// that admit their namespace.
func (s Scope) Networks(among map[string]Network) []string {
	others := sets.New[string]()
	for _, p := range s.Policies {
		for _, name := range s.attachments.peerNetworks(p, s.network) {
			if n, found := among[name]; found && name != s.network && (n.Admits == nil || n.Admits(p.Namespace)) {
				others.Insert(name)
			}
		}
	}
	return append([]string{s.network}, sets.List(others)...)
}

// Peers returns the addresses that the policies refer to, sorted. An error refuses the whole scope.
//
// A selector matches on all networks that its policy names. Networks may use the same subnet, and a packet does not
// tell which one it comes from. An address on another network therefore counts only if no further network uses it.
func (s Scope) Peers(networks map[string]Network) ([]v2alpha1.PolicyPeer, error) {
	if s.Refused != nil {
		return nil, s.Refused
	}
	var peers []v2alpha1.PolicyPeer
	names := s.Networks(networks)
	matches := 0
	for _, name := range names {
		selectors := s.selectorsOn(name)
		if err := checkSelectors(selectors); err != nil {
			return nil, err
		}
		for _, namespace := range networks[name].Namespaces {
			keys := s.matchNamespace(namespace, selectors)
			if len(keys) == 0 && len(s.named) == 0 {
				continue
			}
			for addr, pods := range namespace.addresses {
				alsoUses := func(other string) bool { return other != name && networks[other].Used.Has(addr) }
				if name != s.network && slices.ContainsFunc(names, alsoUses) {
					continue
				}
				peer := s.matchPods(pods, keys, selectors)
				if n := len(peer.Selectors) + len(peer.Ports); n > 0 {
					peer.Address = addr.String()
					peers = append(peers, peer)
					matches = matches + n
				}
				if matches > MaxMatches {
					return nil, problem.Errorf("the selectors and port names of the namespace's policies match more "+
						"than %d addresses in total", MaxMatches).
						Fix("narrow them, or use ipBlock")
				}
			}
		}
	}
	slices.SortFunc(peers, func(a, b v2alpha1.PolicyPeer) int { return cmp.Compare(a.Address, b.Address) })
	return peers, nil
}

// selectorsOn returns the selectors that match addresses on a network, by their keys in peer sets.
func (s Scope) selectorsOn(network string) map[string]*selector {
	if network == s.network {
		return s.selectors
	}
	selectors := map[string]*selector{}
	for _, p := range s.Policies {
		if !slices.Contains(s.attachments.peerNetworks(p, s.network), network) {
			continue
		}
		for _, r := range slices.Concat(p.rules[:]...) {
			for _, peer := range r.peers {
				if peer.selector != nil {
					selectors[peer.selector.remoteKey] = peer.selector
				}
			}
		}
	}
	return selectors
}

// matchNamespace returns the sorted keys of the selectors that can match pods in the namespace.
func (s Scope) matchNamespace(namespace Namespace, selectors map[string]*selector) []string {
	keys := slices.Sorted(maps.Keys(selectors))
	return slices.DeleteFunc(keys, func(key string) bool {
		if wanted := selectors[key].namespaces; wanted != nil {
			return !wanted.Matches(namespace.Labels)
		}
		return namespace.Name != s.Policies[0].Namespace
	})
}

// matchPods takes the number of a named port from the last pod that has the name.
func (s Scope) matchPods(pods []Pod, keys []string, selectors map[string]*selector) (peer v2alpha1.PolicyPeer) {
	for _, key := range keys {
		if slices.ContainsFunc(pods, func(pod Pod) bool { return selectors[key].pods.Matches(pod.Labels) }) {
			peer.Selectors = append(peer.Selectors, key)
		}
	}
	for _, pod := range pods {
		for key, number := range pod.Ports {
			if anyPod, used := s.named[key]; anyPod || (used && len(peer.Selectors) > 0) {
				if peer.Ports == nil {
					peer.Ports = NamedPorts{}
				}
				peer.Ports[key] = number
			}
		}
	}
	return peer
}

// PeerSetName names the object that lists an address for a namespace. Shards keep each write small.
func PeerSetName(network, namespace, address string) string {
	return fmt.Sprintf("%s.%s.%x", network, namespace, crc32.ChecksumIEEE([]byte(address))%16)
}

// OwnerSetName names the object that records the pods of an address while any peer set lists that address.
func OwnerSetName(network, address string) string {
	return fmt.Sprintf("%s.owners-%02x", network, crc32.ChecksumIEEE([]byte(address))%256)
}

// AttachmentsAnnotation on a peer set lists, separated by commas, the definitions of the set's network that matter to
// the policies of the set's namespace. Agents get their [Attachments] from it, because they watch no networks.
const AttachmentsAnnotation = "networkdriver.cilium.io/attachments"

// AttachmentSetName names the peer set that has [AttachmentsAnnotation], and no peers.
func AttachmentSetName(network, namespace string) string {
	return network + "." + namespace + ".attachments"
}
