// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ipam manages the IP addresses of devices. [Resolver] looks up the network that a claim names and checks that
// the claim may join it, before any device is changed. [Allocator] allocates and releases addresses, each of which is
// one CiliumNetworkDriverAddress object.
package ipam

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reader reads from the API server.
type Reader interface {
	// ListNetworks reads all networks.
	ListNetworks(ctx context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error)
	// ListNetwork returns the network with the name, or an empty list.
	ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error)
	// NamespaceLabels reads the labels of a namespace.
	NamespaceLabels(ctx context.Context, namespace string) (labels.Set, error)
}

// Query describes a device of a claim that is to join a network.
type Query struct {
	// Network is the network's name.
	Network string
	// Namespace is the claim's namespace.
	Namespace string
	// Pool is the configured name of the pool that the device was allocated from.
	Pool string
	// Parent is the name of the device's PF or parent on the host. It is empty for a device that is already prepared.
	Parent string
}

// Resolver looks up networks and checks who may join them.
type Resolver struct {
	// Prefixes is needed for networks with perNode subnets.
	Prefixes *Prefixes
	// ClusterRanges returns the operator's last list for this node, or nil.
	ClusterRanges func() *clusterranges.List

	reader *networkReader
	// node returns the Node's labels, which select the subnets for this node.
	node func() labels.Set
	// sharedSegment reports which of this node's pools share an L2 segment.
	sharedSegment v2alpha1.SharedSegment
}

// NewResolver returns a Resolver for one node. node returns the Node's labels, and sharedSegment reports which of the
// node's pools share an L2 segment.
func NewResolver(reader Reader, node func() labels.Set, sharedSegment v2alpha1.SharedSegment) *Resolver {
	return &Resolver{
		ClusterRanges: func() *clusterranges.List { return nil },
		reader:        &networkReader{Reader: reader}, node: node, sharedSegment: sharedSegment,
	}
}

// Resolve returns the current network for each query. It reads each network and its prefix set once. It
// reads a namespace at most once, and only if a selector needs its labels. An error names the network, and may have a
// [problem.Confidential]. If the API server did not answer, the error satisfies [client.IsUnanswered].
func (r *Resolver) Resolve(ctx context.Context, queries []Query) ([]*types.Network, error) {
	if len(queries) == 0 {
		return nil, nil
	}
	all, err := r.reader.read(ctx, queries)
	if err != nil {
		return nil, fmt.Errorf("network %s: read the CiliumNetworkDriverNetworks: %w", queries[0].Network, client.Unanswered(err))
	}
	namespaces := map[string]labels.Set{}
	found := make([]*types.Network, len(queries))
	for i, q := range queries {
		if found[i] != nil {
			continue
		}
		network, err := r.find(ctx, q, all, namespaces)
		if err == nil {
			err = r.answer(ctx, network, all, queries, found)
		}
		if err != nil {
			return nil, problem.InNetwork(q.Network, err)
		}
	}
	return found, nil
}

// answer sets found[i] for each query that names the network. It goes on after an error, so that one attempt requests
// the prefixes of all parents.
func (r *Resolver) answer(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetwork,
	all []v2alpha1.CiliumNetworkDriverNetwork, queries []Query, found []*types.Network,
) (err error) {
	var prefixes *ownPrefixes
	if network.Spec.HasPerNodeSubnets() {
		prefixes, err = r.Prefixes.read(ctx, network.Name)
		if err != nil {
			return err
		}
	}
	needsCheck := network.Status.ObservedGeneration != network.Generation || network.HasOverlap(all, r.sharedSegment) ||
		meta.IsStatusConditionTrue(network.Status.Conditions, v2alpha1.ConditionNetworkConflicting)
	spare := network.SpareAddresses(all, r.sharedSegment)
	balancers := ipspec.ValidSet(network.Status.LoadBalancerAddresses)
	var first error
	for i, q := range queries {
		if q.Network != network.Name {
			continue
		}
		found[i], err = r.deviceSettings(&network.Spec, q, prefixes)
		if err != nil {
			if first == nil {
				first = err
			}
		} else if offer := found[i].Offer; offer != nil {
			offer.NeedsOverlapCheck = needsCheck
			offer.Spare = spare
			offer.LoadBalancers = balancers
		}
	}
	// The prefixes must be saved even if a query has failed.
	if err := prefixes.save(ctx); err != nil {
		return err
	}
	return first
}

// find returns the network that the query names, and checks that the claim may join it.
func (r *Resolver) find(ctx context.Context, q Query, all []v2alpha1.CiliumNetworkDriverNetwork, namespaces map[string]labels.Set,
) (*v2alpha1.CiliumNetworkDriverNetwork, error) {
	i := slices.IndexFunc(all, func(n v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Name == q.Network })
	if i < 0 {
		return nil, problem.NoNetwork.Wrap(errors.New("there is no CiliumNetworkDriverNetwork of this name"))
	}
	network := &all[i]
	// The CRD cannot check everything, and may have been older when the network was written.
	if err := network.Validate(); err != nil {
		return nil, problem.InvalidNetwork.Wrap(fmt.Errorf("the CiliumNetworkDriverNetwork is not valid: %w", err))
	}
	if err := r.checkNamespace(ctx, network, q.Namespace, namespaces); err != nil {
		return nil, err
	}
	if err := r.checkConflicts(network, all); err != nil {
		return nil, problem.NetworkConflict.Wrap(err)
	}
	if r.isHeldBack(network) {
		return nil, problem.InvalidNetwork.Wrap(problem.Errorf("its subnet overlaps a range of the cluster").
			Fix("ask an administrator to move the network to another subnet"))
	}
	return network, nil
}

// isHeldBack reports whether a network may not begin to serve, because its subnet overlaps a range of the cluster. The
// operator knows the exact ranges. Until it has judged the network, the node's rounded list decides.
func (r *Resolver) isHeldBack(network *v2alpha1.CiliumNetworkDriverNetwork) bool {
	ready := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionReady)
	if ready != nil && ready.ObservedGeneration == network.Generation {
		return ready.Reason == v2alpha1.ReasonSubnetOverlaps
	}
	list := r.ClusterRanges()
	return list != nil && !network.Status.ShowsService() && list.MayOverlap(&network.Spec)
}

// checkConflicts keeps the cause out of the error's text, because it can name another tenant's network or pod.
func (r *Resolver) checkConflicts(network *v2alpha1.CiliumNetworkDriverNetwork,
	all []v2alpha1.CiliumNetworkDriverNetwork) error {
	const refusal = "cannot join the network because of a conflict: "
	// Check locally first, because the operator may be down.
	if conflict := network.Conflict(all, r.sharedSegment); conflict != "" {
		return problem.WithConfidential(errors.New(refusal+"another network has some of its addresses"), conflict)
	}
	if network.HasOverlap(markedDisjoint(all), r.sharedSegment) {
		return errors.New(refusal + "it overlaps a network that the operator has not checked again yet")
	}
	// Only the operator sees other nodes' L2 segments.
	c := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionNetworkConflicting)
	if c != nil && c.Status == metav1.ConditionTrue && c.Reason != l2segment.ReasonAddressesInUse {
		return problem.WithConfidential(fmt.Errorf(refusal+"ask an administrator to check its %s condition", c.Type), c.Message)
	}
	return nil
}

var errUnreadNamespace = errors.New("read the labels of namespace")

// checkNamespace checks that a namespace may join the network. namespaces caches the labels that it has read.
func (r *Resolver) checkNamespace(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetwork, namespace string,
	namespaces map[string]labels.Set) error {
	selector, err := metav1.LabelSelectorAsSelector(network.Spec.NamespaceSelector.AsLabelSelector())
	if err != nil {
		return problem.InvalidNetwork.Wrap(fmt.Errorf("spec.namespaceSelector: %w", err))
	}
	if selector.Empty() {
		return nil
	}
	set, ok := namespaces[namespace]
	if selectsByName(selector) {
		// The API server keeps this label equal to the namespace's name, so a request could not tell more.
		set = labels.Set{corev1.LabelMetadataName: namespace}
	} else if !ok {
		set, err = r.reader.NamespaceLabels(ctx, namespace)
		if err != nil {
			return fmt.Errorf("%w %s to check spec.namespaceSelector: %w", errUnreadNamespace, namespace,
				client.Unanswered(err))
		}
		namespaces[namespace] = set
	}
	if !selector.Matches(set) {
		return problem.WithConfidential(
			problem.NamespaceRefused.Wrap(
				fmt.Errorf("claims of namespace %s may not join it: its spec.namespaceSelector excludes them", namespace)),
			"spec.namespaceSelector requires "+selector.String())
	}
	return nil
}

// selectsByName reports whether a selector depends only on the name of a namespace.
func selectsByName(selector labels.Selector) bool {
	requirements, _ := selector.Requirements()
	return !slices.ContainsFunc(requirements, func(r labels.Requirement) bool { return r.Key() != corev1.LabelMetadataName })
}
