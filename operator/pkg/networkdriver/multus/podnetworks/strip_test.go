// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func TestCachedPodLacksPadding(t *testing.T) {
	padding := strings.Repeat("x", 250_000)
	pod := &corev1.Pod{}
	pod.Annotations = map[string]string{"example.com/pad": padding, multus.AdmittedAnnotation: "lan"}
	pod.Spec.Containers = []corev1.Container{{Args: []string{padding}}}
	kept, err := stripPod(pod)
	require.NoError(t, err)
	require.Less(t, kept.(*corev1.Pod).Size(), 1000)
	require.Equal(t, "lan", multus.AdmittedNetworks(kept.(*corev1.Pod).Annotations))
}
