// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// dependsOnLabels reports whether each of a network's subnets has a node selector.
func dependsOnLabels(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
	return len(n.Spec.Subnets) > 0 &&
		!slices.ContainsFunc(n.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.NodeSelector == nil })
}

// relabeled returns the networks whose status may change with a node's labels.
func (r *statusReconciler) relabeled(ctx context.Context, _ client.Object) []reconcile.Request {
	return r.requests(ctx, dependsOnLabels)
}

// withoutSubnet returns the nodes on which the network's pods get no address.
func (r *statusReconciler) withoutSubnet(ctx context.Context, n *v2alpha1.CiliumNetworkDriverNetwork) sets.Set[string] {
	if !dependsOnLabels(n) {
		return nil
	}
	nodes := &corev1.NodeList{}
	names := sets.New[string]()
	if err := r.client.List(ctx, nodes, client.UnsafeDisableDeepCopy); err != nil {
		r.log.Error("Cannot list nodes", "error", err)
	}
	for i := range nodes.Items {
		if !serving.HasSubnet(&n.Spec, nodes.Items[i].Labels) {
			names.Insert(nodes.Items[i].Name)
		}
	}
	return names
}
