// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

// keepAdmitted carries the admitted networks over an update, also for a pod of an earlier release, which has no record
// of them. It warns if the update changes the networks annotation.
func keepAdmitted(pod, stored *corev1.Pod) (warnings []string) {
	admitted := multus.AdmittedNetworks(stored.Annotations)
	requested := pod.Annotations[multus.NetworksAnnotation]
	if admitted != "" {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, multus.AdmittedAnnotation, admitted)
	}
	if requested == admitted || requested == stored.Annotations[multus.NetworksAnnotation] {
		return nil
	}
	return []string{fmt.Sprintf("a change of %s has no effect on an existing pod; recreate the pod",
		multus.NetworksAnnotation)}
}

// removeCopied removes what the webhook has added to another pod, from a pod that requests no networks itself. Tools
// such as kubectl debug copy a pod's spec without its annotations, and the copy would take the original's static
// addresses.
func removeCopied(pod *corev1.Pod) (warnings []string) {
	if !slices.ContainsFunc(pod.Spec.ResourceClaims, plan.IsGenerated) {
		return nil
	}
	setClaims(pod, nil)
	pod.Spec.ReadinessGates = slices.DeleteFunc(pod.Spec.ReadinessGates,
		func(gate corev1.PodReadinessGate) bool { return gate == readinessGate })
	delete(pod.Labels, multus.GeneratedLabel)
	for _, key := range []string{
		multus.AdmittedAnnotation, multus.SysctlsAnnotation, multus.AllocatedAnnotation, multus.ResourceDevicesAnnotation,
		multus.NetworkStatusAnnotation, kubevirt.GuestAnnotation,
	} {
		delete(pod.Annotations, key)
	}
	return []string{fmt.Sprintf("the pod does not get the networks of the pod that it was copied from; request networks "+
		"with the annotation %s", multus.NetworksAnnotation)}
}
