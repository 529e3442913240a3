// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// Hostnames returns a function that looks up the host name of a pod with claims. The name is empty while the checker
// does not know the pod.
func (ch *Checker) Hostnames() func(pod kubetypes.UID) string {
	return func(pod kubetypes.UID) string {
		kept, _ := ch.pods.of(pod)
		return kept.hostname
	}
}

func hostnameOf(pod *corev1.Pod) string {
	return cmp.Or(ptr.Deref(pod.Spec.HostnameOverride, ""), pod.Spec.Hostname, pod.Name)
}
