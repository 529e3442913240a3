// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnetworks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/plan"
	"github.com/cilium/networkdriver/internal/util/pause"
)

const (
	// A pod is often applied together with its network, so the webhook gives its cache up to a second to catch up.
	cacheRetries, cacheRetryDelay = 10, 100 * time.Millisecond
)

// mutator adds claims to new pods. It reads only caches and has no side effects.
type mutator struct {
	objects client.Reader
}

// Handle implements [admission.Handler].
func (m mutator) Handle(ctx context.Context, request admission.Request) admission.Response {
	pod := &corev1.Pod{}
	if err := json.Unmarshal(request.Object.Raw, pod); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	// Comparing with the request's own bytes would remove the fields that only a newer Kubernetes knows.
	before, err := json.Marshal(pod)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	warnings, err := m.mutate(ctx, pod, request.Namespace)
	if err != nil {
		return admission.Denied(fmt.Sprintf("annotation %s: %v", multus.NetworksAnnotation, err))
	}
	after, err := json.Marshal(pod)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	return admission.PatchResponseFromRaw(before, after).WithWarnings(warnings...)
}

// mutate is idempotent. The API server calls it again after another webhook has added a sidecar, and users copy pods.
func (m mutator) mutate(ctx context.Context, pod *corev1.Pod, namespace string) (warnings []string, err error) {
	selections, err := plan.Selections(pod, namespace)
	if err != nil || len(selections) == 0 {
		return nil, err
	}
	if err := refuseBesideMultus(ctx, m.objects); err != nil {
		return nil, err
	}
	p, err := plan.Claims(ctx, m.objects, selections, namespace)
	for i := 0; i < cacheRetries && errors.Is(err, plan.ErrUnavailable) && pause.For(ctx, cacheRetryDelay); i++ {
		p, err = plan.Claims(ctx, m.objects, selections, namespace)
	}
	if err != nil {
		return nil, err
	}
	if err := p.RemoveReplaced(pod); err != nil {
		return nil, err
	}
	setClaims(pod, p.Claims)
	scheduleToNamedNode(pod)
	metav1.SetMetaDataLabel(&pod.ObjectMeta, plan.GeneratedLabel, "true")
	delete(pod.Annotations, multus.NetworkStatusAnnotation)
	return p.Warnings, nil
}

// setClaims replaces the generated claims. Every container lists them, so that none starts without the devices.
func setClaims(pod *corev1.Pod, claims []plan.Claim) {
	outdated := map[string]bool{}
	for _, entry := range pod.Spec.ResourceClaims {
		outdated[entry.Name] = plan.IsGenerated(entry)
	}
	pod.Spec.ResourceClaims = slices.DeleteFunc(pod.Spec.ResourceClaims, plan.IsGenerated)
	for _, claim := range claims {
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
			corev1.PodResourceClaim{Name: claim.Entry, ResourceClaimTemplateName: &claim.Template.Name})
	}
	for _, c := range plan.Containers(pod) {
		listed := slices.DeleteFunc(c.Resources.Claims, func(r corev1.ResourceClaim) bool { return outdated[r.Name] })
		for _, claim := range claims {
			listed = append(listed, corev1.ResourceClaim{Name: claim.Entry})
		}
		c.Resources.Claims = listed
	}
}

// scheduleToNamedNode turns spec.nodeName into a node affinity, because only the scheduler allocates devices.
func scheduleToNamedNode(pod *corev1.Pod) {
	spec := &pod.Spec
	if spec.NodeName == "" {
		return
	}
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
		terms[i].MatchFields = append(terms[i].MatchFields, corev1.NodeSelectorRequirement{
			Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{spec.NodeName},
		})
	}
	// NoSchedule taints do not apply to a pod that names its node.
	spec.Tolerations = append(spec.Tolerations,
		corev1.Toleration{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule})
	spec.NodeName = ""
}
