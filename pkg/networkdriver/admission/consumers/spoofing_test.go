// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestOnlyCapabilitiesLetAPodSpoof(t *testing.T) {
	for name, test := range map[string]struct {
		context            *corev1.SecurityContext
		may, hasOnlyNetRaw bool
	}{
		"default":    {hasOnlyNetRaw: true},
		"none":       {context: dropping("ALL")},
		"NET_ADMIN":  {context: dropping("ALL", "NET_ADMIN"), may: true},
		"privileged": {context: &corev1.SecurityContext{Privileged: new(true)}, may: true},
	} {
		pod, g := podWith("holder", "shared"), &Guard{}
		pod.Labels = map[string]string{"kubevirt.io": "virt-launcher"}
		pod.Spec.Containers[0].SecurityContext = test.context
		pod.Spec.EphemeralContainers = ephemeral(dropping("ALL", "NET_ADMIN")) // It does not run.
		_, known := g.MaySpoof(pod.UID)
		require.False(t, known)
		require.NoError(t, g.pods.Replace([]any{pod}, ""))
		may, known := g.MaySpoof(pod.UID)
		require.True(t, known)
		require.Equal(t, test.may, may, name)
		require.Equal(t, test.hasOnlyNetRaw, !g.LacksNetRaw(pod.UID, pod.Spec.Containers[0].Name), name)
		require.False(t, g.LacksNetRaw(pod.UID, "added since"))
	}
}
