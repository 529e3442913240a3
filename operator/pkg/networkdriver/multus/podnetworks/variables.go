// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// assignResourceDevices records which requests replace the extended resources of each container. Call it while the pod
// still has its limits. Containers with a limit get distinct devices, as from kubelet. The others see all devices,
// because an injector may have added their limit under Multus.
func assignResourceDevices(pod *corev1.Pod, replaced map[corev1.ResourceName][]string) error {
	earlier := multus.ResourceDevicesIn(pod.Annotations)
	devices := multus.ResourceDevices{}
	for name, requests := range replaced {
		assigned := earlier[string(name)] // an earlier call has removed the limits
		if !slices.Equal(assigned[multus.OtherContainers], requests) {
			assigned = map[string][]string{multus.OtherContainers: requests}
		}
		for _, c := range pod.Spec.Containers {
			limit := c.Resources.Limits[name]
			if n := min(limit.Value(), int64(len(requests))); n > 0 {
				assigned[c.Name] = requests[:n]
				requests = requests[n:]
			}
		}
		devices[string(name)] = assigned
	}
	if len(devices) == 0 {
		delete(pod.Annotations, multus.ResourceDevicesAnnotation)
		return nil
	}
	text, err := json.Marshal(devices)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, multus.ResourceDevicesAnnotation, string(text))
	return err
}
