// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package reader

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

// ClusterRanges finds the cluster's ranges as the operator does. sources has the Nodes already. [ViewerRole] does not
// permit that.
func (r *Reader) ClusterRanges(ctx context.Context, sources *clusterranges.Sources) (clusterranges.Exact, error) {
	err := each(ctx, "ServiceCIDRs", nil, r.Kube.NetworkingV1().ServiceCIDRs().List, func(c *networkingv1.ServiceCIDR) {
		sources.AddServiceCIDR(clusterranges.ParsePrefixes(c.Spec.CIDRs))
	})
	if err != nil {
		return clusterranges.Exact{}, err
	}
	if err := r.readPlugins(ctx, sources); err != nil {
		return sources.Exact(clusterranges.Proof{}), err
	}
	proof, err := sources.Prove(ctx, r.Kube.CoreV1())
	return sources.Exact(proof), err
}

// readPlugins reads the objects of the CNI plugins that the cluster has.
func (r *Reader) readPlugins(ctx context.Context, sources *clusterranges.Sources) error {
	type object = unstructured.Unstructured
	ciliumNodes := r.untyped.Resource(v2alpha1.CiliumNodeGroupVersion.WithResource("ciliumnodes"))
	configMaps := r.untyped.Resource(corev1.SchemeGroupVersion.WithResource("configmaps")).
		Namespace(metav1.NamespaceSystem)
	pools := r.untyped.Resource(clusterranges.CalicoResource("ippools"))
	blocks := r.untyped.Resource(clusterranges.CalicoResource("blockaffinities"))
	for _, err := range []error{
		each(ctx, "CiliumNodes", nil, ciliumNodes.List, func(node *object) {
			sources.AddCiliumNode(node.GetName(), clusterranges.OfCiliumNode(node))
		}),
		each(ctx, "Cilium's ConfigMap", named(clusterranges.CiliumConfigMap), configMaps.List, func(config *object) {
			sources.SetCiliumMode(clusterranges.OfCiliumConfig(config))
		}),
		each(ctx, "Calico's IPPools", nil, pools.List, func(pool *object) {
			sources.AddCalicoPool(clusterranges.OfCalicoPool(pool))
		}),
		each(ctx, "Calico's BlockAffinities", nil, blocks.List, func(affinity *object) {
			sources.AddCalicoBlocks(clusterranges.OfBlockAffinity(affinity))
		}),
	} {
		// A caller who may not read a plugin's objects learns less, because the pods must still prove the others.
		if err != nil && !isAbsent(err) && !apierrors.IsForbidden(err) {
			return err
		}
	}
	return nil
}
