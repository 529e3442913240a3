// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

// ownClaim is a generated claim with its name in its pod.
type ownClaim struct {
	*resourceapi.ResourceClaim
	entry string
}

// stripPod is a cache transform that keeps what the controllers read.
func stripPod(object any) (any, error) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return object, nil
	}
	kept := &corev1.Pod{
		ObjectMeta: pod.ObjectMeta,
		Spec: corev1.PodSpec{
			NodeName: pod.Spec.NodeName, ResourceClaims: pod.Spec.ResourceClaims, ReadinessGates: pod.Spec.ReadinessGates,
			SecurityContext: pod.Spec.SecurityContext,
		},
		Status: corev1.PodStatus{
			Phase: pod.Status.Phase, PodIPs: pod.Status.PodIPs, Conditions: pod.Status.Conditions,
			ResourceClaimStatuses: pod.Status.ResourceClaimStatuses,
		},
	}
	if hasNetInfo(pod) {
		source := corev1.VolumeSource{DownwardAPI: &corev1.DownwardAPIVolumeSource{}}
		kept.Spec.Volumes = []corev1.Volume{{Name: netInfoName, VolumeSource: source}}
	}
	return runner.StripTenantMetadata(kept)
}

// podsOfClaims returns an event source that enqueues the pod that owns a changed claim.
func podsOfClaims(mgr manager.Manager, claims cache.Cache) source.Source {
	owner := handler.EnqueueRequestForOwner(mgr.GetScheme(), mgr.GetRESTMapper(), &corev1.Pod{},
		handler.OnlyControllerOwner())
	return source.Kind[client.Object](claims, &resourceapi.ResourceClaim{}, owner)
}

// generatedClaims returns a pod's generated claims, once Kubernetes has created them all.
func generatedClaims(
	ctx context.Context, c client.Reader, pod *corev1.Pod,
) (claims []ownClaim, complete bool, _ error) {
	statuses := pod.Status.ResourceClaimStatuses
	for _, entry := range pod.Spec.ResourceClaims {
		if !plan.IsGenerated(entry) {
			continue
		}
		i := slices.IndexFunc(statuses, func(s corev1.PodResourceClaimStatus) bool { return s.Name == entry.Name })
		if i < 0 || statuses[i].ResourceClaimName == nil {
			return nil, false, nil
		}
		claim := &resourceapi.ResourceClaim{}
		err := c.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: *statuses[i].ResourceClaimName}, claim)
		if err != nil || !metav1.IsControlledBy(claim, pod) {
			return nil, false, client.IgnoreNotFound(err)
		}
		claims = append(claims, ownClaim{claim, entry.Name})
	}
	return claims, true, nil
}

// patchStatus writes changed annotations and conditions. The status subresource needs no permission to change a pod's
// spec.
func patchStatus(ctx context.Context, c client.StatusClient, pod, changed *corev1.Pod) error {
	if equality.Semantic.DeepEqual(pod, changed) {
		return nil
	}
	base := pod.DeepCopy()
	base.UID = "" // The patch then has the UID, which protects a new pod of the same name.
	return client.IgnoreNotFound(c.Status().Patch(ctx, changed, client.StrategicMergeFrom(base)))
}
