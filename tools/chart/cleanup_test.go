// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func renderCleanup(t *testing.T, values string) (*Rendered, appsv1.DaemonSet) {
	rendered := render(t, withValues(t, "networkDriver: {enabled: false}\n"+values), Options{})
	require.Len(t, rendered.Manifests, 1)
	var pods appsv1.DaemonSet
	require.NoError(t, yaml.UnmarshalStrict([]byte(rendered.Manifests[0]), &pods))
	return rendered, pods
}

func TestCleanup(t *testing.T) {
	rendered, pods := renderCleanup(t, "cleanup: {enabled: true}")
	require.Empty(t, holding(hostMounts(t, rendered)))
	// This init container can run for minutes.
	for _, m := range pods.Spec.Template.Spec.InitContainers[0].VolumeMounts {
		if !slices.Contains([]string{"kubelet-registry", "sys", "proc-sys-net"}, m.Name) {
			require.Equal(t, new(corev1.MountPropagationHostToContainer), m.MountPropagation, m.Name)
		}
	}
	for _, arg := range pods.Spec.Template.Spec.InitContainers[0].Args {
		require.NotContains(t, arg, "--remove-vfs")
	}

	_, pods = renderCleanup(t, `cleanup: {enabled: true, removeVFs: [a, b]}
driverNames: [nics.example.com]
agent: {gateHook: {hostDir: /var/lib/hooks}, extraConfig: {renew-interfaces: never}}`)
	require.Subset(t, pods.Spec.Template.Spec.InitContainers[0].Args, []string{
		"--remove-vfs=a,b", "--driver-names=networkdriver.cilium.io,nics.example.com", "--renew-interfaces=never",
		"--gate-hook-path=/host/gate-hook/hooks/networkdriver-hook",
	})

	_, err := Render(withValues(t, "cleanup: {enabled: true}"), Options{})
	require.ErrorContains(t, err, "cleanup.enabled excludes networkDriver.enabled")
}
