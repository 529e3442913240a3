// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// stripPod keeps only what this package reads, because the cache holds all pods of the cluster.
func stripPod(object any) (any, error) {
	pod, ok := object.(*corev1.Pod)
	if !ok {
		return object, nil
	}
	kept := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, ResourceVersion: pod.ResourceVersion,
	}}
	ports := func(containers []corev1.Container) (kept []corev1.Container) {
		for _, c := range containers {
			if len(c.Ports) > 0 {
				kept = append(kept, corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy})
			}
		}
		return kept
	}
	if hasClaims(pod) {
		kept.Labels = pod.Labels
		kept.Spec.ResourceClaims = pod.Spec.ResourceClaims
		kept.OwnerReferences = pod.OwnerReferences
		if networks := multus.AdmittedNetworks(pod.Annotations); networks != "" {
			kept.Annotations = map[string]string{multus.AdmittedAnnotation: networks}
		}
		kept.Spec.Containers, kept.Spec.InitContainers = ports(pod.Spec.Containers), ports(pod.Spec.InitContainers)
		kept.Status.Phase = pod.Status.Phase
		kept.Status.ExtendedResourceClaimStatus = pod.Status.ExtendedResourceClaimStatus
	}
	return kept, nil
}

// stripPolicy keeps a policy's identity, its networks and its spec.
func stripPolicy(object any) (any, error) {
	policy, ok := object.(*unstructured.Unstructured)
	if !ok {
		return object, nil
	}
	kept := newPolicy()
	kept.SetNamespace(policy.GetNamespace())
	kept.SetName(policy.GetName())
	kept.SetUID(policy.GetUID())
	kept.SetResourceVersion(policy.GetResourceVersion())
	kept.SetAnnotations(map[string]string{netpolicy.ForAnnotation: policy.GetAnnotations()[netpolicy.ForAnnotation]})
	kept.Object["spec"] = policy.Object["spec"]
	return kept, nil
}
