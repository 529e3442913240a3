// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// templateField indexes pods by the names of their generated templates.
	templateField = "generatedTemplates"
	// maxEventLen is the API's limit for the message of an event.
	maxEventLen = 1024
	// maxPodsPerTry limits the plans and events that the waiting pods of one template cause in one reconcile.
	maxPodsPerTry = 3

	reasonTemplateFailed = "FailedNetworkTemplate"
)

// templateReconciler keeps a generated template while a pod names it. It derives the template from the admitted
// annotation again, as the webhook did, so a pod cannot obtain anything by naming a template itself.
type templateReconciler struct {
	// client reads the generated templates and their pods, and objects reads the inputs of [plan.Claims].
	client  client.Client
	objects client.Reader
	events  events.EventRecorder
	// grace is how long a template stays without a pod. unusedSince maps the key of such a template to a time.
	grace       time.Duration
	unusedSince sync.Map
}

func addTemplateReconciler(ctx context.Context, mgr manager.Manager, objects client.Reader, grace time.Duration) error {
	if err := mgr.GetFieldIndexer().IndexField(ctx, &corev1.Pod{}, templateField, generatedTemplates); err != nil {
		return fmt.Errorf("index pods by template: %w", err)
	}
	requests := func(_ context.Context, pod client.Object) (requests []reconcile.Request) {
		for _, name := range generatedTemplates(pod) {
			key := client.ObjectKey{Namespace: pod.GetNamespace(), Name: name}
			requests = append(requests, reconcile.Request{NamespacedName: key})
		}
		return requests
	}
	return builder.ControllerManagedBy(mgr).Named("multus-templates").WithOptions(controllerOptions()).
		For(&resourceapi.ResourceClaimTemplate{}).
		Watches(&corev1.Pod{}, handler.EnqueueRequestsFromMapFunc(requests)).
		Complete(&templateReconciler{
			client: mgr.GetClient(), objects: objects, events: mgr.GetEventRecorder("cilium-operator"), grace: grace,
		})
}

func generatedTemplates(pod client.Object) (names []string) {
	for _, entry := range pod.(*corev1.Pod).Spec.ResourceClaims {
		if plan.IsGenerated(entry) {
			names = append(names, *entry.ResourceClaimTemplateName)
		}
	}
	return names
}

// Reconcile implements [reconcile.Reconciler]. The request names a template.
func (r *templateReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	pods := &corev1.PodList{}
	err := r.client.List(ctx, pods, client.InNamespace(request.Namespace),
		client.MatchingFields{templateField: request.Name}, client.UnsafeDisableDeepCopy)
	if err != nil {
		return reconcile.Result{}, err
	}
	template := &resourceapi.ResourceClaimTemplate{}
	switch err = r.client.Get(ctx, request.NamespacedName, template); {
	case apierrors.IsNotFound(err):
		err = r.createForAny(ctx, request.Name, pods.Items)
	case err == nil && len(pods.Items) == 0:
		since, _ := r.unusedSince.LoadOrStore(request, time.Now())
		if left := r.grace - time.Since(since.(time.Time)); left > 0 {
			return reconcile.Result{RequeueAfter: left}, nil
		}
		err = client.IgnoreNotFound(r.client.Delete(ctx, template, client.Preconditions{UID: &template.UID}))
	}
	r.unusedSince.Delete(request)
	return reconcile.Result{}, err
}

// createForAny creates the template from the annotation of a waiting pod that yields this template. It tries only the
// newest pods, which are the most likely to match the current networks.
func (r *templateReconciler) createForAny(ctx context.Context, name string, pods []corev1.Pod) (err error) {
	pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { // Kubernetes needs the template only to create a claim.
		return pod.DeletionTimestamp != nil || len(pod.Status.ResourceClaimStatuses) == len(pod.Spec.ResourceClaims)
	})
	slices.SortFunc(pods, func(a, b corev1.Pod) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for i := range min(len(pods), maxPodsPerTry) {
		pod := &pods[i]
		if err = r.create(ctx, name, pod); err == nil {
			return nil
		}
		r.events.Eventf(pod, nil, corev1.EventTypeWarning, reasonTemplateFailed, "CreateTemplate", "%s",
			problem.Truncate(fmt.Sprintf("Cannot create ResourceClaimTemplate %s: %v", name, err), maxEventLen))
	}
	return err
}

func (r *templateReconciler) create(ctx context.Context, name string, pod *corev1.Pod) error {
	p, err := planOf(ctx, r.objects, pod)
	if err != nil {
		return err
	}
	template := p.TemplatesOf(pod)[name]
	if template == nil {
		return problem.Errorf("one of the pod's networks changed after the pod was created").Fix("recreate the pod")
	}
	return client.IgnoreAlreadyExists(r.client.Create(ctx, template))
}

// planOf plans the claims of a stored pod again.
func planOf(ctx context.Context, objects client.Reader, pod *corev1.Pod) (plan.Plan, error) {
	selections, err := multus.AdmittedSelections(pod)
	if err != nil {
		return plan.Plan{}, fmt.Errorf("annotation %s: %w", multus.NetworksAnnotation, err)
	}
	return plan.Claims(ctx, objects, selections, pod.Namespace)
}
