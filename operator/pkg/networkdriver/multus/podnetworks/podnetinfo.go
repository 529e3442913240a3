// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const (
	netInfoName, netInfoDir = "podnetinfo", "/etc/podnetinfo"
	// containerVariable lets a program find the files with its own hugepages.
	containerVariable = "CONTAINER_NAME"
)

func hasNetInfo(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Name == netInfoName && v.DownwardAPI != nil
	})
}

// addNetInfo gives a pod what the Network Resources Injector would: a volume with its labels, annotations and
// hugepages, if one of its networks names a resource. A volume, mount or variable of the pod's own stays as it is.
func addNetInfo(pod *corev1.Pod, p plan.Plan) {
	if len(p.Replaced) == 0 {
		return
	}
	if !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == netInfoName }) {
		pod.Spec.Volumes = append(pod.Spec.Volumes, netInfoVolume(pod))
	}
	if !hasNetInfo(pod) {
		return
	}
	overlaps := func(m corev1.VolumeMount) bool { // the runtime cannot create a mount point in a read-only volume
		dir := path.Join("/", m.MountPath)
		return dir == path.Dir(netInfoDir) || strings.HasPrefix(dir+"/", netInfoDir+"/")
	}
	isName := func(v corev1.EnvVar) bool { return v.Name == containerVariable }
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		if !slices.ContainsFunc(c.VolumeMounts, overlaps) {
			c.VolumeMounts = append(c.VolumeMounts,
				corev1.VolumeMount{Name: netInfoName, MountPath: netInfoDir, ReadOnly: true})
		}
		if hugepageFiles(*c) != nil && len(c.EnvFrom) == 0 && !slices.ContainsFunc(c.Env, isName) {
			c.Env = append(c.Env, corev1.EnvVar{Name: containerVariable, Value: c.Name})
		}
	}
}

// removeRepeatedNetInfo removes what the Network Resources Injector has added after this webhook's first call. Before
// version 1.9.0, the injector does not look for the volume or the mount, and the API server refuses a second one.
func removeRepeatedNetInfo(pod *corev1.Pod) {
	pod.Spec.Volumes = keepFirst(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == netInfoName })
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		c.VolumeMounts = keepFirst(c.VolumeMounts,
			func(m corev1.VolumeMount) bool { return path.Join("/", m.MountPath) == netInfoDir })
	}
}

// keepFirst removes all items that match, except the first.
func keepFirst[T any](items []T, matches func(T) bool) []T {
	next := slices.IndexFunc(items, matches) + 1
	return items[:next+len(slices.DeleteFunc(items[next:], matches))]
}

// netInfoVolume sets the API server's defaults, so that [mutator.reapply] recognizes the stored volume.
func netInfoVolume(pod *corev1.Pod) corev1.Volume {
	source := &corev1.DownwardAPIVolumeSource{DefaultMode: new(corev1.DownwardAPIVolumeSourceDefaultMode)}
	for _, name := range []string{"labels", "annotations"} {
		source.Items = append(source.Items, corev1.DownwardAPIVolumeFile{
			Path: name, FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: "metadata." + name},
		})
	}
	for _, c := range pod.Spec.Containers {
		source.Items = append(source.Items, hugepageFiles(c)...)
	}
	return corev1.Volume{Name: netInfoName, VolumeSource: corev1.VolumeSource{DownwardAPI: source}}
}

// hugepageFiles hold MiB. Kubernetes requires that a request for hugepages equals its limit.
func hugepageFiles(c corev1.Container) (files []corev1.DownwardAPIVolumeFile) {
	for _, size := range []string{"1G", "2M"} {
		name := corev1.ResourceHugePagesPrefix + size + "i"
		if limit := c.Resources.Limits[corev1.ResourceName(name)]; limit.IsZero() {
			continue
		}
		for _, bound := range []string{"request", "limit"} {
			files = append(files, corev1.DownwardAPIVolumeFile{
				Path: strings.Join([]string{"hugepages", size, bound, c.Name}, "_"),
				ResourceFieldRef: &corev1.ResourceFieldSelector{
					ContainerName: c.Name, Resource: bound + "s." + name, Divisor: resource.MustParse("1Mi"),
				},
			})
		}
	}
	return files
}
