// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// checkNetworks reports the networks that an agent would refuse.
func (t *diagnoser) checkNetworks() {
	if !t.networksRead {
		return
	}
	for _, state := range t.Networks {
		n := t.networks[state.Name]
		switch {
		case n == nil:
			t.advise(Mistake, seeCreating, "network "+advice.Name(state.Name), advice.Advice{
				Cause: "there is no " + v2alpha1.NetworkKind + " of this name",
				Fix:   "create the network, or correct its name and recreate the pod",
			})
		case t.namespace != nil && !netpolicy.Selects(n, t.namespace.Labels):
			t.advise(Mistake, seeCreating, "network "+n.Name, advice.Advice{
				Cause: "claims of namespace " + t.pod.Namespace + " may not join it" + t.selectorOf(n.Name),
				Fix:   t.admitNamespace(n.Name),
			})
		case meta.IsStatusConditionFalse(n.Status.Conditions, v2alpha1.ConditionReady):
			t.missing(Fault, seeCreating, "correct the network"+t.editNetwork(n.Name),
				"network %s: claims cannot join it: %q", n.Name,
				meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady).Message)
		}
	}
}

// selectorOf adds what the agent keeps from tenants, for a caller who may read the network.
func (t *diagnoser) selectorOf(network string) string {
	n := t.networks[network]
	if n == nil {
		return ""
	}
	return " (it requires " + metav1.FormatLabelSelector(n.Spec.NamespaceSelector.AsLabelSelector()) + ")"
}

// conflictOf adds what the agent keeps from tenants, for a caller who may read the network.
func (t *diagnoser) conflictOf(network string) string {
	n := t.networks[network]
	if n == nil || !meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionNetworkConflicting) {
		return ""
	}
	return " (" + meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkConflicting).Message + ")"
}
