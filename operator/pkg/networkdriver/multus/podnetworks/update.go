// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

// reapply repeats the webhook's changes when a pod's manifest is applied again. Such an update restores the original
// fields, which the API server would refuse, because a pod's spec is immutable. A field is changed only if that yields
// its stored value, so a real change is still refused and not lost.
func (m mutator) reapply(ctx context.Context, pod, stored *corev1.Pod) {
	again := pod.DeepCopy()
	if p, err := planOf(ctx, m.objects, again); err == nil && p.RemoveReplaced(again) == nil {
		setClaims(again, p.Claims)
		if hasNetInfo(stored) { // The flag may have changed since.
			addNetInfo(again, p)
		}
	}
	addReadinessGate(again)
	if node := pod.Spec.NodeName; isScheduledTo(stored, node) {
		scheduleToNamedNode(again)
		pod.Spec.NodeName = stored.Spec.NodeName
		pod.Spec.Tolerations = again.Spec.Tolerations
	}
	keepStored(&pod.Spec.Affinity, again.Spec.Affinity, stored.Spec.Affinity)
	if again.Annotations[multus.SysctlsAnnotation] == stored.Annotations[multus.SysctlsAnnotation] {
		keepStored(&pod.Spec.SecurityContext, again.Spec.SecurityContext, stored.Spec.SecurityContext)
	}
	keepStored(&pod.Spec.ReadinessGates, again.Spec.ReadinessGates, stored.Spec.ReadinessGates)
	keepStored(&pod.Spec.Volumes, again.Spec.Volumes, stored.Spec.Volumes)
	mutated, before := plan.Containers(again), plan.Containers(stored)
	for i, c := range plan.Containers(pod) {
		if j := slices.IndexFunc(before, func(b *corev1.Container) bool { return b.Name == c.Name }); j >= 0 {
			keepStored(&c.Resources, mutated[i].Resources, before[j].Resources)
			keepStored(&c.VolumeMounts, mutated[i].VolumeMounts, before[j].VolumeMounts)
			keepStored(&c.Env, mutated[i].Env, before[j].Env)
		}
	}
}

func keepStored[T any](field *T, mutated, stored T) {
	if equality.Semantic.DeepEqual(mutated, stored) {
		*field = stored
	}
}
