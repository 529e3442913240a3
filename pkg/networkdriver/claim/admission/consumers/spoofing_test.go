// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestOnlyCapabilitiesLetAPodSpoof(t *testing.T) {
	for name, test := range map[string]struct {
		context   *corev1.SecurityContext
		cause     string
		hasNetRaw bool
	}{
		"default":    {hasNetRaw: true},
		"none":       {context: dropping("ALL")},
		"NET_ADMIN":  {dropping("ALL", "NET_ADMIN"), "container first has NET_ADMIN", true},
		"privileged": {&corev1.SecurityContext{Privileged: new(true)}, "container first is privileged", true},
	} {
		for _, isInit := range []bool{false, true} {
			pod := podWith("holder", "shared")
			g := &Checker{}
			pod.Labels = map[string]string{"kubevirt.io": "virt-launcher"}
			pod.Spec.Containers[0].SecurityContext = dropping("ALL")
			if first := (corev1.Container{Name: "first", SecurityContext: test.context}); isInit {
				pod.Spec.InitContainers = []corev1.Container{first}
				pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{
					Name: "first", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}},
				}}
			} else {
				pod.Spec.Containers = append(pod.Spec.Containers, first)
			}
			pod.Spec.EphemeralContainers = ephemeral(dropping("ALL", "NET_ADMIN")) // It does not run.
			_, known := g.MaySpoof(pod.UID)
			require.False(t, known)
			require.True(t, g.MayHaveNetRaw(pod.UID))
			require.NoError(t, g.pods.Replace([]any{pod}, ""))
			cause, known := g.MaySpoof(pod.UID)
			require.True(t, known)
			require.Equal(t, test.cause, cause, name)
			require.Equal(t, test.hasNetRaw, g.MayHaveNetRaw(pod.UID), name)
		}
	}
}
