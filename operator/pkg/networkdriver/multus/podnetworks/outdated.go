// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const reasonOutdated = "NetworkChanged"

// outdatedReconciler replaces a pod whose NAD changes before the pod has its networks. Multus reads a NAD when the
// sandbox starts, but claims are fixed at admission, and Helm updates a release's NADs after its workloads.
type outdatedReconciler struct {
	client  client.Client
	objects client.Reader
	events  events.EventRecorder
}

func addOutdatedReconciler(mgr manager.Manager, objects client.Reader) error {
	return builder.ControllerManagedBy(mgr).Named("multus-outdated").WithOptions(controllerOptions()).
		For(&corev1.Pod{}).
		Complete(&outdatedReconciler{mgr.GetClient(), objects, mgr.GetEventRecorder("cilium-operator")})
}

// Reconcile implements [reconcile.Reconciler]. The request names a pod.
func (r *outdatedReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	pod := &corev1.Pod{}
	if err := r.client.Get(ctx, request.NamespacedName, pod); err != nil || !isReplaceable(pod) {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	if !r.isOutdated(ctx, pod) {
		// The webhook's cache sends no events here. A check reads only memory, and gets rarer as the pod waits.
		age := time.Since(pod.CreationTimestamp.Time)
		return reconcile.Result{RequeueAfter: min(max(age/10, firstRetry), lastRetry)}, nil
	}
	if err := r.client.Delete(ctx, pod, client.Preconditions{UID: &pod.UID}); err != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	r.events.Eventf(pod, nil, corev1.EventTypeNormal, reasonOutdated, "Delete",
		"Replacing the pod, because its NetworkAttachmentDefinition changed before it started")
	return reconcile.Result{}, nil
}

// isReplaceable reports whether the pod has no sandbox yet, and has a controller that does not count its deletion as a
// failure.
func isReplaceable(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOf(pod)
	return isPending(pod) && len(pod.Status.PodIPs) == 0 &&
		owner != nil && owner.APIVersion == appsv1.SchemeGroupVersion.String()
}

func (r *outdatedReconciler) isOutdated(ctx context.Context, pod *corev1.Pod) bool {
	selections, err := multus.AdmittedSelections(pod)
	// Only a template that is about as new as the pod counts, so that a disagreement between the operator's replicas
	// cannot replace pods indefinitely.
	if err != nil || !slices.ContainsFunc(selections, func(s multus.Selection) bool {
		t := &resourceapi.ResourceClaimTemplate{}
		return r.objects.Get(ctx, s.Network, t) == nil && t.Labels[v2alpha1.LiveNADLabel] == "true" &&
			t.CreationTimestamp.Add(templateGrace).After(pod.CreationTimestamp.Time)
	}) {
		return false
	}
	p, err := plan.Claims(ctx, r.objects, selections, pod.Namespace)
	return err == nil && !r.fits(ctx, p, pod)
}

// fits reports whether the pod has the planned claims. A deferred template fits until it exists with other content.
func (r *outdatedReconciler) fits(ctx context.Context, p plan.Plan, pod *corev1.Pod) bool {
	templates := p.TemplatesOf(pod)
	for _, planned := range templates {
		stored := &resourceapi.ResourceClaimTemplate{}
		if r.client.Get(ctx, client.ObjectKeyFromObject(planned), stored) == nil &&
			stored.Annotations[plan.PlannedAnnotation] != planned.Annotations[plan.PlannedAnnotation] {
			return false
		}
	}
	return len(templates) == max(len(p.Claims), len(generatedTemplates(pod)))
}
