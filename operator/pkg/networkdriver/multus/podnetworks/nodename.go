// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/multus/plan"
)

// anyNoSchedule is the toleration that a pod has implicitly if it names its node.
var anyNoSchedule = corev1.Toleration{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}

// canBypassScheduler reports whether the operator can allocate all claims of a pod that names its node. Some operators
// delete a pod whose spec.nodeName is not what they have set.
func (m mutator) canBypassScheduler(ctx context.Context, pod *corev1.Pod, planned []plan.Claim) bool {
	if len(generatedTemplates(pod)) != len(pod.Spec.ResourceClaims) {
		return false
	}
	claims := make([]*resourceapi.ResourceClaim, len(planned))
	for i, c := range planned {
		claims[i] = &resourceapi.ResourceClaim{Spec: c.Template.Spec.Spec}
	}
	return m.parents.CanServe(ctx, pod.Spec.NodeName, claims)
}

// scheduleToNamedNode turns spec.nodeName into a node affinity, so that the scheduler allocates the pod's devices.
func scheduleToNamedNode(pod *corev1.Pod) {
	spec := &pod.Spec
	if spec.Affinity == nil {
		spec.Affinity = &corev1.Affinity{}
	}
	if spec.Affinity.NodeAffinity == nil {
		spec.Affinity.NodeAffinity = &corev1.NodeAffinity{}
	}
	affinity := spec.Affinity.NodeAffinity
	if affinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		affinity.RequiredDuringSchedulingIgnoredDuringExecution = &corev1.NodeSelector{
			NodeSelectorTerms: make([]corev1.NodeSelectorTerm, 1),
		}
	}
	terms := affinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
	for i := range terms {
		if !requiresNode(terms[i], spec.NodeName) {
			terms[i].MatchFields = append(terms[i].MatchFields, corev1.NodeSelectorRequirement{
				Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{spec.NodeName},
			})
		}
	}
	if !slices.Contains(spec.Tolerations, anyNoSchedule) {
		spec.Tolerations = append(spec.Tolerations, anyNoSchedule)
	}
	spec.NodeName = ""
}

// isScheduledTo reports whether the pod is a result of [scheduleToNamedNode] for the node.
func isScheduledTo(pod *corev1.Pod, node string) bool {
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.NodeAffinity == nil || !slices.Contains(pod.Spec.Tolerations, anyNoSchedule) {
		return false
	}
	required := affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	return required != nil && slices.ContainsFunc(required.NodeSelectorTerms,
		func(t corev1.NodeSelectorTerm) bool { return requiresNode(t, node) })
}

func requiresNode(term corev1.NodeSelectorTerm, node string) bool {
	return slices.ContainsFunc(term.MatchFields, func(r corev1.NodeSelectorRequirement) bool {
		return r.Operator == corev1.NodeSelectorOpIn && slices.Equal(r.Values, []string{node})
	})
}
