// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"slices"

	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/announcement"
)

// liveField has the value "true" for a network with a setting that running pods follow.
const liveField = "liveSettings"

// announcer announces the bandwidth limits and other live settings of a node's networks, as package announcement
// describes.
type announcer struct {
	client    client.Client
	addresses *addressIndex
}

func addAnnouncer(ctx context.Context, mgr manager.Manager, addresses *addressIndex) error {
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	r := announcer{mgr.GetClient(), addresses}
	if err := mgr.GetFieldIndexer().IndexField(ctx, network, liveField, hasLiveSetting); err != nil {
		return err
	}
	return builder.ControllerManagedBy(mgr).Named("bandwidth-limits").For(&nodeconfigs.NodeConfig{}).
		Watches(network, handler.EnqueueRequestsFromMapFunc(r.affected),
			builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		WatchesRawSource(addresses.source(func(a *address) string { return a.node })).
		Complete(r)
}

func hasLiveSetting(network client.Object) []string {
	for _, value := range network.(*v2alpha1.CiliumNetworkDriverNetwork).Spec.LiveSettings() {
		if value != "" {
			return []string{"true"}
		}
	}
	return nil
}

// affected gets a changed network in its former version too.
func (r announcer) affected(ctx context.Context, network client.Object) (requests []reconcile.Request) {
	configs := &nodeconfigs.List{}
	if hasLiveSetting(network) != nil {
		_ = r.client.List(ctx, configs, client.UnsafeDisableDeepCopy) // The cache fails only when the term ends.
	}
	for i := range configs.Items {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&configs.Items[i])})
	}
	return requests
}

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r announcer) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.addresses.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	config := &nodeconfigs.NodeConfig{}
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	err := r.client.Get(ctx, request.NamespacedName, config)
	if err == nil {
		err = r.client.List(ctx, networks, client.MatchingFields{liveField: "true"}, client.UnsafeDisableDeepCopy)
	}
	if err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	settings := map[string]map[string]string{}
	used := r.addresses.usedOn(config.Name)
	for i := range networks.Items {
		n := &networks.Items[i]
		if mayHavePods(config, n, used) {
			settings[n.Name] = n.Spec.LiveSettings()
		}
	}
	return reconcile.Result{}, r.announce(ctx, config, settings)
}

// mayHavePods reports whether the node may have pods on the network. Running pods keep their devices when the network
// no longer selects their node or their pool. used are the addresses in use on the node.
func mayHavePods(config *nodeconfigs.NodeConfig, n *v2alpha1.CiliumNetworkDriverNetwork, used []*address) bool {
	wish := n.Spec.Wish()
	if pool, _ := config.Verdicts.Network(&n.Spec, wish); pool != "" {
		return true
	}
	mayHaveServed := func(pool string) bool {
		if wish != nil {
			return wish.Pool == pool
		}
		allowed := n.Spec.AllowedPools()
		return len(allowed) == 0 || slices.Contains(allowed, pool)
	}
	isOfNetwork := func(a *address) bool { return a.network == n.Name }
	return slices.ContainsFunc(config.UsedPools, mayHaveServed) || slices.ContainsFunc(used, isOfNetwork)
}

// announce writes the annotations that differ from the settings, which are keyed by network.
func (r announcer) announce(ctx context.Context, config *nodeconfigs.NodeConfig,
	settings map[string]map[string]string,
) error {
	for _, key := range announcement.Annotations() {
		byNetwork := map[string]string{}
		for network, values := range settings {
			byNetwork[network] = values[key]
		}
		if value := announcement.Format(byNetwork); value != config.Annotations[key] {
			if err := nodeconfigs.Annotate(ctx, r.client, config, key, value); err != nil {
				return err
			}
		}
	}
	return nil
}
