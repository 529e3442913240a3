// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

// The mutator reveals and creates templates in any namespace, so it answers only at a secret path. When a webhook with
// failurePolicy Fail is down, the API server shows its path to the pod's author. The mutator's webhook therefore
// ignores failures, and the guard, whose path is public, refuses the pods that the mutator has missed.

// guardPath is in the chart.
const guardPath = "/pods"

// guard reads no object of a tenant and changes nothing, so anyone may call it.
type guard struct {
	runsMultus func(context.Context) bool
}

// Handle implements [admission.Handler].
func (g guard) Handle(ctx context.Context, request admission.Request) admission.Response {
	pod := &corev1.Pod{}
	if err := json.Unmarshal(request.Object.Raw, pod); err != nil {
		return admission.Errored(http.StatusBadRequest, err)
	}
	if !g.isComplete(ctx, pod, request.Namespace) {
		return admission.Denied("the network driver's operator has not added the pod's networks; try again, and if " +
			"that lasts, ask an administrator whether MutatingWebhookConfiguration " + objectName + " is that of the " +
			"operator's release")
	}
	return admission.Allowed("")
}

// isComplete reports whether a pod looks as [mutator.mutate] leaves it.
func (g guard) isComplete(ctx context.Context, pod *corev1.Pod, namespace string) bool {
	var claims []corev1.PodResourceClaim
	for _, entry := range pod.Spec.ResourceClaims {
		if plan.IsGenerated(entry) {
			claims = append(claims, entry)
		}
	}
	networks := pod.Annotations[multus.NetworksAnnotation]
	if pod.Spec.HostNetwork || (strings.TrimSpace(networks) == "" && g.runsMultus(ctx)) {
		return len(claims) == 0
	}
	if selections, err := multus.Selections(pod, namespace); err != nil || len(selections) == 0 {
		return err == nil && len(claims) == 0
	}
	for _, c := range plan.Containers(pod) {
		for _, claim := range claims {
			if !slices.Contains(c.Resources.Claims, corev1.ResourceClaim{Name: claim.Name}) {
				return false
			}
		}
	}
	return len(claims) > 0 && pod.Annotations[multus.AdmittedAnnotation] == networks
}
