// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func (r *statusReconciler) sharesVLANWith(network *v2alpha1.CiliumNetworkDriverNetwork) networkFilter {
	return func(other *v2alpha1.CiliumNetworkDriverNetwork) bool {
		return other.Name != network.Name && network.Spec.SharedVLAN(&other.Spec, r.segments.Between) != 0
	}
}

// inSameVLAN returns a request for each network whose condition SharedVLAN a changed network can affect.
func (r *statusReconciler) inSameVLAN(ctx context.Context, changed client.Object) []reconcile.Request {
	return r.requests(ctx, r.sharesVLANWith(changed.(*v2alpha1.CiliumNetworkDriverNetwork)))
}

// reportSharedVLAN names only one other network, so that a further one does not change the status of all.
func (r *statusReconciler) reportSharedVLAN(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetwork) error {
	others, err := r.list(ctx, r.sharesVLANWith(network))
	if err != nil || len(others) == 0 {
		meta.RemoveStatusCondition(&network.Status.Conditions, v2alpha1.ConditionNetworkSharedVLAN)
		return err
	}
	other := slices.MinFunc(others, func(a, b v2alpha1.CiliumNetworkDriverNetwork) int { return strings.Compare(a.Name, b.Name) })
	meta.SetStatusCondition(&network.Status.Conditions, metav1.Condition{
		Type: v2alpha1.ConditionNetworkSharedVLAN, Status: metav1.ConditionTrue, Reason: reasonOtherNamespaces,
		ObservedGeneration: network.Generation,
		Message: fmt.Sprintf("The network %s has other namespaces and VLAN %d on the same NIC, so the pods of both reach "+
			"each other; if that is not intended, change the VLAN of one", other.Name,
			network.Spec.SharedVLAN(&other.Spec, r.segments.Between)),
	})
	return nil
}
