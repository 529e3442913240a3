// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package reader

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"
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
	ciliumNodes := r.untyped.Resource(v2alpha1.CiliumNodeGroupVersion.WithResource("ciliumnodes"))
	err = each(ctx, "CiliumNodes", nil, ciliumNodes.List, func(node *unstructured.Unstructured) {
		sources.AddCiliumNode(node.GetName(), clusterranges.OfCiliumNode(node))
	})
	if err != nil {
		return sources.Exact(clusterranges.Unknown), err
	}
	assigner, _, err := sources.FindAssigner(ctx, r.Kube.CoreV1())
	return sources.Exact(assigner), err
}
