// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

// Restarts reports whether kubelet restarts each of the pod's containers after a failure. It is false for an unknown
// pod.
func (ch *Checker) Restarts(pod kubetypes.UID) bool {
	kept, _ := ch.pods.of(pod)
	return kept.restarts
}

func restartsAll(pod *corev1.Pod) bool {
	never := func(c corev1.Container) bool {
		return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyNever
	}
	return pod.Spec.RestartPolicy != corev1.RestartPolicyNever &&
		!slices.ContainsFunc(pod.Spec.InitContainers, never) && !slices.ContainsFunc(pod.Spec.Containers, never)
}
