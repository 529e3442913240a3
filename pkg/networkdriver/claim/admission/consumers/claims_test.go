// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

func TestClaimsFollowThePodsPhase(t *testing.T) {
	claim := kubetypes.NamespacedName{Namespace: "red", Name: "net"}
	for phase, isListed := range map[corev1.PodPhase]bool{
		corev1.PodPending: true, corev1.PodRunning: true, corev1.PodSucceeded: false, corev1.PodFailed: false,
	} {
		g := &Checker{}
		pod := &corev1.Pod{Status: corev1.PodStatus{Phase: phase}}
		pod.Namespace = claim.Namespace
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "a", ResourceClaimName: &claim.Name}}
		g.Assume([]*corev1.Pod{pod})
		require.Equal(t, isListed, g.Lists(claim), phase)
		require.Equal(t, phase == corev1.PodPending, g.PendingClaims()[claim], phase)
		require.False(t, g.Lists(kubetypes.NamespacedName{Namespace: "blue", Name: claim.Name}))
	}
}
