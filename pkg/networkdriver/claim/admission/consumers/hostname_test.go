// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestHostnames(t *testing.T) {
	for want, spec := range map[string]corev1.PodSpec{
		"media-7d9f": {},
		"media":      {Hostname: "media"},
		"tv.home":    {Hostname: "media", HostnameOverride: new("tv.home")},
	} {
		spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "lan", ResourceClaimName: new("lan")}}
		g := &Checker{}
		g.Assume([]*corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Name: "media-7d9f", UID: "pod"}, Spec: spec}})
		require.Equal(t, want, g.Hostnames()("pod"))
		require.Empty(t, g.Hostnames()("unknown"))
	}
}
