// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"fmt"
	"path"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// nodeField indexes allocated claims by node.
	nodeField = "allocatedNode"

	// cachePoll and cacheTimeout apply to the wait for an allocation to reach the cache.
	cachePoll, cacheTimeout = 5 * time.Millisecond, 30 * time.Second

	reasonAllocationFailed = "FailedNetworkAllocation"
)

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// allocationReconciler does the scheduler's work for the generated claims of a pod that has kept its spec.nodeName.
type allocationReconciler struct {
	client  client.Client
	claims  client.Reader
	api     client.Reader
	parents parentAllocator
	events  events.EventRecorder
}

func addAllocationReconciler(mgr manager.Manager, claims cache.Cache, objects client.Reader) error {
	// An index that is added before the controller starts would make each replica watch all claims, not only the leader.
	index := source.Func(panics.Guard(func(ctx context.Context, _ queue) error {
		if err := claims.IndexField(ctx, &resourceapi.ResourceClaim{}, nodeField, allocatedNodes); err != nil {
			return fmt.Errorf("index claims by node: %w", err)
		}
		return nil
	}))
	options := controllerOptions()
	options.MaxConcurrentReconciles = 1 // Two workers could allocate the same link.
	return builder.ControllerManagedBy(mgr).Named("multus-allocation").WithOptions(options).
		For(&corev1.Pod{}).
		WatchesRawSource(podsOfClaims(mgr, claims)).
		WatchesRawSource(index).
		Complete(&allocationReconciler{
			client: mgr.GetClient(), claims: claims, api: mgr.GetAPIReader(), parents: newParentAllocator(objects),
			events: mgr.GetEventRecorder("cilium-operator"),
		})
}

func allocatedNodes(claim client.Object) (nodes []string) {
	if allocation := claim.(*resourceapi.ResourceClaim).Status.Allocation; allocation != nil {
		for _, result := range allocation.Devices.Results {
			nodes = append(nodes, path.Dir(result.Pool)) // Pools are named <node>/<pool>.
		}
	}
	return nodes
}

// Reconcile implements [reconcile.Reconciler]. The request names a pod.
func (r *allocationReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	pod := &corev1.Pod{}
	err := r.client.Get(ctx, request.NamespacedName, pod)
	if err != nil || pod.Annotations[multus.AllocatedAnnotation] != "false" || pod.Spec.NodeName == "" ||
		!isPending(pod) {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	claims, complete, err := generatedClaims(ctx, r.claims, pod)
	if !complete {
		return reconcile.Result{}, err
	}
	if err := r.allocate(ctx, pod, claims); err != nil {
		if !apierrors.IsConflict(err) {
			r.events.Eventf(pod, nil, corev1.EventTypeWarning, reasonAllocationFailed, "Allocate", "%s",
				problem.Truncate(fmt.Sprintf("Cannot allocate devices on %s: %v", pod.Spec.NodeName, err), maxEventLen))
		}
		return reconcile.Result{}, err
	}
	changed := pod.DeepCopy()
	metav1.SetMetaDataAnnotation(&changed.ObjectMeta, multus.AllocatedAnnotation, "true")
	return reconcile.Result{}, patchStatus(ctx, r.client, pod, changed)
}

func isPending(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodPending && pod.DeletionTimestamp == nil
}

// allocate allocates and reserves the claims that need it. Kubernetes undoes both when the pod terminates.
func (r *allocationReconciler) allocate(ctx context.Context, pod *corev1.Pod, all []ownClaim) error {
	var claims []*resourceapi.ResourceClaim
	for _, c := range all {
		if c.Status.Allocation == nil {
			claims = append(claims, c.ResourceClaim)
		}
	}
	others := &resourceapi.ResourceClaimList{}
	err := r.claims.List(ctx, others, client.MatchingFields{nodeField: pod.Spec.NodeName}, client.UnsafeDisableDeepCopy)
	if err != nil || len(claims) == 0 {
		return err
	}
	rules, err := r.taintRules(ctx)
	if err != nil {
		return err
	}
	results, err := r.parents.Allocate(ctx, pod.Spec.NodeName, claims, others.Items, rules)
	if err != nil {
		return err
	}
	for i, claim := range claims {
		unprotected := lockedPatch(claim)
		if controllerutil.AddFinalizer(claim, resourceapi.Finalizer) {
			if err := r.client.Patch(ctx, claim, unprotected); err != nil {
				return err
			}
		}
		unallocated := lockedPatch(claim)
		claim.Status.Allocation = &results[i]
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{
			{Resource: "pods", Name: pod.Name, UID: pod.UID},
		}
		if err := r.client.Status().Patch(ctx, claim, unallocated); err != nil {
			return err
		}
		if err := r.awaitCache(ctx, claim); err != nil {
			return fmt.Errorf("wait for the allocation of claim %s to be observed: %w", claim.Name, err)
		}
	}
	return nil
}

// taintRules returns no rules if Kubernetes does not serve them.
func (r *allocationReconciler) taintRules(ctx context.Context) ([]resourceapi.DeviceTaintRule, error) {
	rules := &resourceapi.DeviceTaintRuleList{}
	err := r.api.List(ctx, rules)
	if client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
		return nil, fmt.Errorf("list DeviceTaintRules: %w", err)
	}
	return rules.Items, nil
}

// awaitCache waits until the cache has an allocation, so that the next pod's allocation counts it.
func (r *allocationReconciler) awaitCache(ctx context.Context, claim *resourceapi.ResourceClaim) error {
	return wait.PollUntilContextTimeout(ctx, cachePoll, cacheTimeout, true, func(ctx context.Context) (bool, error) {
		cached := &resourceapi.ResourceClaim{}
		if err := r.claims.Get(ctx, client.ObjectKeyFromObject(claim), cached); err != nil {
			return true, client.IgnoreNotFound(err)
		}
		order, err := resourceversion.CompareResourceVersion(cached.ResourceVersion, claim.ResourceVersion)
		return order >= 0, err
	})
}

func lockedPatch(claim *resourceapi.ResourceClaim) client.Patch {
	return client.MergeFromWithOptions(claim.DeepCopy(), client.MergeFromWithOptimisticLock{})
}
