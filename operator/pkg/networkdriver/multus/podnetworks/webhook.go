// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const (
	// A pod is often applied together with its network, so the webhook gives its cache up to a second to catch up.
	cacheRetries, cacheRetryDelay = 10, 100 * time.Millisecond
)

// mutator adds claims to new pods. It reads only caches, except for the pod of a virtual machine.
type mutator struct {
	objects client.Reader
	api     dynamic.Interface
	parents parentAllocator
	// multusNamespaces are the namespaces in which a DaemonSet can count as Multus.
	multusNamespaces []string
	early            *earlyTemplates
	omitsNetInfo     bool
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
	var p plan.Plan
	if request.Operation == admissionv1.Update {
		stored := &corev1.Pod{}
		if err := json.Unmarshal(request.OldObject.Raw, stored); err != nil {
			return admission.Errored(http.StatusBadRequest, err)
		}
		p.Warnings = keepAdmitted(pod, stored)
		m.reapply(ctx, pod, stored)
	} else {
		p, err = m.mutate(ctx, pod, request.Namespace)
		if errors.Is(err, multus.ErrDefaultNetwork) {
			return admission.Denied(err.Error())
		}
		if err != nil {
			return admission.Denied(fmt.Sprintf("annotation %s: %v", multus.NetworksAnnotation, err))
		}
	}
	if !ptr.Deref(request.DryRun, false) {
		m.early.create(ctx, p.Claims)
	}
	after, err := json.Marshal(pod)
	if err != nil {
		return admission.Errored(http.StatusInternalServerError, err)
	}
	return admission.PatchResponseFromRaw(before, after).WithWarnings(p.Warnings...)
}

// mutate is idempotent. The API server calls it again after another webhook has added a sidecar, and users copy pods.
func (m mutator) mutate(ctx context.Context, pod *corev1.Pod, namespace string) (plan.Plan, error) {
	besideMultus := refuseBesideMultus(ctx, m.objects, m.multusNamespaces)
	// Multus ignores the annotations of a pod on the host network. While Multus runs, it serves a pod that only replaces
	// its primary network.
	if pod.Spec.HostNetwork ||
		(besideMultus != nil && strings.TrimSpace(pod.Annotations[multus.NetworksAnnotation]) == "") {
		return plan.Plan{Warnings: removeCopied(pod)}, nil
	}
	if err := m.describeGuest(ctx, pod, namespace); err != nil {
		return plan.Plan{}, err
	}
	selections, err := multus.Selections(pod, namespace)
	switch {
	case err != nil:
		return plan.Plan{}, err
	case len(selections) == 0:
		return plan.Plan{Warnings: removeCopied(pod)}, nil
	case besideMultus != nil:
		return plan.Plan{}, besideMultus
	}
	p, err := plan.Claims(ctx, m.objects, selections, namespace)
	for i := 0; i < cacheRetries && errors.Is(err, plan.ErrUnavailable) && concurrency.Sleep(ctx, cacheRetryDelay); i++ {
		p, err = plan.Claims(ctx, m.objects, selections, namespace)
	}
	if errors.Is(err, plan.ErrUnavailable) {
		// A restore creates pods before their networks, and does not try a refused pod again.
		if claims := plan.Deferred(pod, namespace); len(claims) > 0 && len(claims) <= len(selections) {
			admit(pod, claims, false)
			return plan.Plan{Warnings: []string{fmt.Sprintf("the pod waits for its networks: %v", err)}}, nil
		}
	}
	if err != nil {
		return plan.Plan{}, err
	}
	if err := errors.Join(assignResourceDevices(pod, p.Replaced), p.RemoveReplaced(pod)); err != nil {
		return plan.Plan{}, err
	}
	removeRepeatedNetInfo(pod)
	if !m.omitsNetInfo {
		addNetInfo(pod, p)
	}
	admit(pod, p.Claims, pod.Spec.NodeName != "" && m.canBypassScheduler(ctx, pod, p.Claims))
	return p, nil
}

// admit gives a pod its claims, and marks it for the controllers.
func admit(pod *corev1.Pod, claims []plan.Claim, bypassesScheduler bool) {
	setClaims(pod, claims)
	addReadinessGate(pod)
	delete(pod.Annotations, multus.AllocatedAnnotation)
	switch {
	case bypassesScheduler:
		pod.Annotations[multus.AllocatedAnnotation] = "false"
	case pod.Spec.NodeName != "":
		scheduleToNamedNode(pod)
	}
	metav1.SetMetaDataLabel(&pod.ObjectMeta, multus.GeneratedLabel, "true")
	pod.Annotations[multus.AdmittedAnnotation] = pod.Annotations[multus.NetworksAnnotation]
	delete(pod.Annotations, multus.NetworkStatusAnnotation)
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
