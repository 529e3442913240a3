// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
)

// A DPDK pod gets the injector's volume, and its status while its VF is only prepared.
func (c cluster) testNetInfo(t *testing.T) {
	pod := newPod("forwarder", "storage", 0)
	size := resource.MustParse("1Gi")
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{"hugepages-1Gi": size, "memory": size}
	require.NoError(t, c.Create(t.Context(), pod))
	var files []string
	for _, file := range pod.Spec.Volumes[len(pod.Spec.Volumes)-1].DownwardAPI.Items {
		files = append(files, file.Path)
	}
	require.Equal(t, []string{"labels", "annotations", "hugepages_1G_request_app", "hugepages_1G_limit_app"}, files)
	app := pod.Spec.Containers[0]
	require.Contains(t, app.VolumeMounts, corev1.VolumeMount{Name: "podnetinfo", MountPath: "/etc/podnetinfo", ReadOnly: true})
	require.Equal(t, []corev1.EnvVar{{Name: "CONTAINER_NAME", Value: "app"}}, app.Env)
	c.attach(t, pod, statustest.Device{Request: "net1", Network: "storage", Driver: "vfio-pci", Detached: true})
	c.requireStatus(t, pod, `{"name": "red/storage", "interface": "net1",
		"device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}}`)
	require.NoError(t, c.Delete(t.Context(), pod))
}

func TestNetInfoYieldsToThePod(t *testing.T) {
	mounted, named := newPod("mounted", "storage", 0), newPod("named", "storage", 0)
	mounted.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "own", MountPath: netInfoDir + "/"}}
	above := newPod("above", "storage", 0)
	above.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "own", MountPath: "/etc"}}
	named.Spec.Volumes = []corev1.Volume{{Name: netInfoName}}
	m := mutator{objects: fakeObjects(t)}
	for pod, want := range map[*corev1.Pod]struct{ volumes, mounts int }{
		newPod("plain", "storage", 0): {1, 1}, newPod("no resource", "private", 0): {0, 0},
		mounted: {1, 1}, above: {1, 1}, named: {1, 0},
	} {
		for range 2 {
			_, err := m.mutate(t.Context(), pod, "red")
			require.NoError(t, err)
			require.Len(t, pod.Spec.Volumes, want.volumes, pod.Name)
			require.Len(t, pod.Spec.Containers[0].VolumeMounts, want.mounts, pod.Name)
		}
	}
}

// The API server calls the webhook, the injector, and the webhook again.
func TestNetInfoBesideInjector(t *testing.T) {
	m := mutator{objects: fakeObjects(t)}
	pod := newPod("forwarder", "storage", 0)
	_, err := m.mutate(t.Context(), pod, "red")
	require.NoError(t, err)
	app := &pod.Spec.Containers[0]
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "sidecar"})
	app.VolumeMounts = append(app.VolumeMounts, corev1.VolumeMount{Name: "sidecar", MountPath: "/sidecar"})
	want := pod.DeepCopy()
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{
		Name: "podnetinfo", VolumeSource: corev1.VolumeSource{DownwardAPI: &corev1.DownwardAPIVolumeSource{}},
	})
	app.VolumeMounts = append(app.VolumeMounts, corev1.VolumeMount{Name: "podnetinfo", MountPath: "/etc/podnetinfo"})
	_, err = m.mutate(t.Context(), pod, "red")
	require.NoError(t, err)
	require.Equal(t, want.Spec, pod.Spec)
}

// A manifest can be applied again to a pod from before a change of the flag.
func TestNetInfoCanBeOmitted(t *testing.T) {
	for omits, volumes := range map[bool]int{true: 0, false: 1} {
		m := mutator{objects: fakeObjects(t), omitsNetInfo: omits}
		stored := newPod("forwarder", "storage", 0)
		stored.Namespace = "red"
		again := stored.DeepCopy()
		_, err := m.mutate(t.Context(), stored, "red")
		require.NoError(t, err)
		require.Len(t, stored.Spec.Volumes, volumes)
		require.Len(t, stored.Spec.Containers[0].VolumeMounts, volumes)
		m.omitsNetInfo = !omits
		again.Annotations = stored.Annotations
		m.reapply(t.Context(), again, stored)
		require.Equal(t, stored.Spec.Volumes, again.Spec.Volumes)
	}
}
