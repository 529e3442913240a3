// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

// A cluster often has ranges that no pod uses. kubeadm gives each Node a podCIDR, which Calico ignores, and Canal
// ignores Calico's pools. A sample of running pods therefore decides whose ranges count, and whether they are all.
//
// Suppose that the Nodes a and b have 10.244.1.0/24 and 10.244.2.0/24, and that most of their pods lie in those:
//
//	A pod at 172.16.0.5 on a virtual kubelet   changes nothing, because no agent's pod depends on that node.
//	One tenant's pods at 192.168.1.x           change nothing, because Multus lets a tenant choose any address.
//	Pods of two namespaces at 192.168.1.x      make the list incomplete. The Nodes' ranges still stay on eth0.

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// Assigner is who has assigned the ranges from which pods get their addresses.
type Assigner int

// The assigners. A pod that lies in the ranges of several counts for the first.
const (
	Cilium Assigner = iota
	Calico
	Kubernetes
)

// Proof is what a sample of pods says of the assigners' ranges.
type Proof struct {
	// Assigners are those whose ranges have pods. A cluster has several while it changes its CNI plugin.
	Assigners []Assigner
	// HasAllPods is false if pods have addresses from elsewhere.
	HasAllPods bool
	// IsGuess is true if the sample had no pod that could tell.
	IsGuess bool
}

// Candidates returns the assigners that have given some node a range.
func (s *Sources) Candidates() (all []Assigner) {
	for _, assigner := range []Assigner{Cilium, Calico, Kubernetes} {
		if len(s.podRanges(assigner)) > 0 {
			all = append(all, assigner)
		}
	}
	return all
}

// Prove compares a sample of pods with the candidates' ranges. If the request fails, the result is a guess.
func (s *Sources) Prove(ctx context.Context, api corev1client.PodsGetter) (Proof, error) {
	candidates := s.Candidates()
	if len(candidates) == 0 {
		return Proof{}, nil
	}
	guess := Proof{Assigners: candidates[:1], HasAllPods: true, IsGuess: true}
	pods, err := s.sample(ctx, api)
	if err != nil {
		if candidates[0] == Kubernetes { // Unlike the plugins, it assigns ranges whether or not they are used.
			guess = Proof{IsGuess: true}
		}
		return guess, fmt.Errorf("list pods to compare them with the ranges of their nodes: %w", err)
	}

	used := sets.New[Assigner]()
	agreeing := sets.New[string]()
	var strays []sampledPod
	for _, pod := range pods {
		i := slices.IndexFunc(candidates, func(a Assigner) bool { return s.hasAssigned(a, pod) })
		if i < 0 {
			strays = append(strays, pod)
			continue
		}
		used.Insert(candidates[i])
		agreeing.Insert(pod.node)
	}
	strays = s.withoutVirtualNodes(strays, max(agreeing.Len(), 1))
	switch {
	case used.Len() > 0:
		return Proof{Assigners: sets.List(used), HasAllPods: areExceptions(strays, agreeing)}, nil
	case len(strays) == 0:
		return guess, nil
	}
	return Proof{}, nil
}

// hasAssigned reports whether all addresses of a pod are from the assigner.
func (s *Sources) hasAssigned(assigner Assigner, pod sampledPod) bool {
	ranges := s.byNodeOf(assigner)[pod.node]
	if assigner == Calico { // A node borrows from the blocks of others once its pools have no free block.
		ranges = s.calicoPools
	}
	for _, addr := range pod.addresses {
		if !slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(addr) }) {
			return false
		}
	}
	return true
}

// withoutVirtualNodes removes the pods of nodes without any range, unless those nodes are more than the limit.
func (s *Sources) withoutVirtualNodes(strays []sampledPod, limit int) []sampledPod {
	virtual := sets.New[string]()
	var others []sampledPod
	for _, pod := range strays {
		if len(s.ofKubernetes[pod.node])+len(s.ofCilium[pod.node])+len(s.ofCalico[pod.node]) == 0 {
			virtual.Insert(pod.node)
		} else {
			others = append(others, pod)
		}
	}
	if virtual.Len() > limit {
		return strays
	}
	return others
}

// areExceptions reports whether one tenant and one odd node explain all stray pods. agreeing are the nodes that have a
// pod in their range.
func areExceptions(strays []sampledPod, agreeing sets.Set[string]) bool {
	tenants := sets.New("") // The empty name stands for no tenant.
	for _, pod := range strays {
		if pod.namespace != metav1.NamespaceSystem {
			tenants.Insert(pod.namespace)
		}
	}
	for tenant := range tenants {
		odd := sets.New[string]()
		for _, pod := range strays {
			if pod.namespace != tenant {
				odd.Insert(pod.node)
			}
		}
		if odd.Len() <= 1 && odd.Intersection(agreeing).Len() == 0 {
			return true
		}
	}
	return false
}

// sampledPod is a running pod on the pod network.
type sampledPod struct {
	namespace, node string
	addresses       []netip.Addr
}

// A sample reads at most sampleSize pods of the cluster, and as many of each of sampledNodes nodes.
const sampleSize, sampledNodes = 200, 10

// sample returns the first pods of the cluster. Those belong to the first namespaces by name, so a large cluster also
// gives the pods of some nodes. A pod may then be in the result twice.
func (s *Sources) sample(ctx context.Context, api corev1client.PodsGetter) ([]sampledPod, error) {
	pods, hasMore, err := s.listPods(ctx, api, "")
	if err != nil || !hasMore {
		return pods, err
	}
	nodes := slices.Sorted(maps.Keys(s.ofKubernetes))
	count := min(sampledNodes, len(nodes))
	for i := range count {
		ofNode, _, err := s.listPods(ctx, api, ",spec.nodeName="+nodes[i*len(nodes)/count])
		if err != nil {
			return nil, err
		}
		pods = append(pods, ofNode...)
	}
	return pods, nil
}

func (s *Sources) listPods(ctx context.Context, api corev1client.PodsGetter, moreFields string,
) (pods []sampledPod, hasMore bool, _ error) {
	list, err := api.Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{
		FieldSelector: "spec.hostNetwork=false,status.phase=Running" + moreFields, Limit: sampleSize,
	})
	if err != nil {
		return nil, false, err
	}
	for i := range list.Items {
		pod := &list.Items[i]
		_, hasNode := s.ofKubernetes[pod.Spec.NodeName]
		isVirtual := slices.Contains(s.virtual, pod.Spec.NodeName)
		if hasNode && !isVirtual && !pod.Spec.HostNetwork && len(pod.Status.PodIPs) > 0 {
			pods = append(pods, sampledPod{pod.Namespace, pod.Spec.NodeName, addressesOf(pod)})
		}
	}
	return pods, list.Continue != "", nil
}

func addressesOf(pod *corev1.Pod) (addresses []netip.Addr) {
	for _, ip := range pod.Status.PodIPs {
		addr, _ := netip.ParseAddr(ip.IP) // An invalid address is in no range.
		addresses = append(addresses, addr)
	}
	return addresses
}
