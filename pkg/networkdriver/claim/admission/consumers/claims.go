// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

// Lists reports whether a pod of the node that has not terminated lists the claim.
func (ch *Checker) Lists(claim kubetypes.NamespacedName) bool {
	return ch.claimsOf(func(pod spec) bool {
		return pod.namespace == claim.Namespace && pod.phase != corev1.PodSucceeded && pod.phase != corev1.PodFailed
	})[claim]
}

// PendingClaims returns the claims of the node's pods that have not started. They may be those of other drivers.
func (ch *Checker) PendingClaims() map[kubetypes.NamespacedName]bool {
	return ch.claimsOf(func(pod spec) bool { return pod.phase == corev1.PodPending })
}

func (ch *Checker) claimsOf(matches func(spec) bool) map[kubetypes.NamespacedName]bool {
	ch.pods.mu.Lock()
	defer ch.pods.mu.Unlock()
	claims := map[kubetypes.NamespacedName]bool{}
	for _, pod := range ch.pods.specs {
		if matches(pod) {
			for _, u := range pod.uses {
				claims[kubetypes.NamespacedName{Namespace: pod.namespace, Name: u.claim}] = true
			}
		}
	}
	return claims
}
