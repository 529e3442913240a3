// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestRestartsAll(t *testing.T) {
	never := []corev1.Container{{RestartPolicy: new(corev1.ContainerRestartPolicyNever)}}
	require.True(t, restartsAll(&corev1.Pod{Spec: corev1.PodSpec{RestartPolicy: corev1.RestartPolicyOnFailure}}))
	for _, spec := range []corev1.PodSpec{{RestartPolicy: corev1.RestartPolicyNever}, {Containers: never}, {InitContainers: never}} {
		require.False(t, restartsAll(&corev1.Pod{Spec: spec}), "%+v", spec)
	}
	require.False(t, new(Checker).Restarts("unknown"))
}
