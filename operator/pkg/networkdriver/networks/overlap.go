// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

// holdBackOverlap keeps a network from beginning to serve while its subnet would cut pods off from a part of the cluster.
// One that has served goes on, because a new node can cause an overlap at any time. stored is the network before the
// present changes of its status.
func holdBackOverlap(network, stored *v2alpha1.CiliumNetworkDriverNetwork, overlaps []clusterranges.Overlap) {
	ready := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionReady)
	if len(overlaps) == 0 || network.Status.HasServed || ready.Status != metav1.ConditionTrue {
		return
	}
	ready.Status = metav1.ConditionFalse
	ready.Reason = v2alpha1.ReasonSubnetOverlaps
	ready.Message = overlaps[0].Message()
	// Each pass first sets the condition to True, which must not count as a transition.
	if was := meta.FindStatusCondition(stored.Status.Conditions, ready.Type); was != nil && was.Status == ready.Status {
		ready.LastTransitionTime = was.LastTransitionTime
	}
}
