// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
)

func TestWarningOfAnOldCilium(t *testing.T) {
	for suffix, warnings := range map[string]int{
		":v1.17.9": 1, ":v1.18.10@sha256:00": 1, ":v1.19.0": 1, ":v1.19.4-cee.1": 1,
		":v1.18.11": 0, ":v1.19.5": 0, ":v1.20.0": 0, ":v1.21.0-pre.1": 0, ":latest": 0, "@sha256:00": 0,
	} {
		ds := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "cilium", Labels: map[string]string{"k8s-app": "cilium"}}}
		ds.Status.CurrentNumberScheduled = 1
		ds.Spec.Template.Spec = corev1.PodSpec{
			HostNetwork: true, Containers: []corev1.Container{{Image: "registry.example.com:5000/cilium" + suffix}},
		}
		var p plan
		(&cluster{client: fake.NewClientset(ds)}).reportOldCilium(t.Context(), &p)
		require.Len(t, p.notes, warnings, suffix)
	}
}
