// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func TestMissedPodsAreReported(t *testing.T) {
	for name, change := range map[string]func(*corev1.Pod){
		"missed":       func(*corev1.Pod) {},
		"plain":        func(p *corev1.Pod) { p.Annotations = nil },
		"empty list":   func(p *corev1.Pod) { p.Annotations[multus.NetworksAnnotation] = "[]" },
		"admitted":     func(p *corev1.Pod) { p.Annotations[multus.AdmittedAnnotation] = "lan" },
		"of Multus":    func(p *corev1.Pod) { p.Annotations[multus.NetworkStatusAnnotation] = "[]" },
		"host network": func(p *corev1.Pod) { p.Spec.HostNetwork = true },
		"finished":     func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded },
	} {
		pod := &corev1.Pod{}
		recorder := events.NewFakeRecorder(1)
		pod.Name = "p"
		pod.Annotations = map[string]string{multus.NetworksAnnotation: "lan"}
		change(pod)
		found, err := missedPods{api: fake.NewClientBuilder().WithObjects(pod).Build(), events: recorder}.report(t.Context())
		require.NoError(t, err)
		require.Equal(t, name == "missed", found, name)
		if found {
			require.Regexp(t, "^Warning NetworksIgnored .*recreate the pod", <-recorder.Events)
		}
		require.Empty(t, recorder.Events, name)
	}
}
