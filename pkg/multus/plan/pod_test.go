// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
)

func TestPodSysctlsMoveIntoTheClaim(t *testing.T) {
	template := &resourceapi.ResourceClaimTemplate{
		ObjectMeta: metav1.ObjectMeta{Name: "a", Labels: map[string]string{multus.AttachmentLabel: "true"}},
	}
	template.Spec.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Exactly: &resourceapi.ExactDeviceRequest{}}}
	cluster := dryrun.New([]runtime.Object{template, &resourceapi.DeviceClass{}})
	other := corev1.Sysctl{Name: "net.ipv6.conf.eth0.accept_ra", Value: "0"}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{multus.NetworksAnnotation: "a@n.1"}},
		Spec: corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{
			{Name: "net.ipv6.conf.n/1.accept_ra", Value: "2"}, other, {Name: "net/ipv4/conf/n.1/rp_filter", Value: "0"},
		}}},
	}
	for range 2 { // The operator plans again for the changed pod.
		selections, err := multus.Selections(pod, "red")
		require.NoError(t, err)
		p, err := plan.Claims(t.Context(), cluster, selections, "red")
		require.NoError(t, err)
		require.NoError(t, p.RemoveReplaced(pod))
		require.Equal(t, []corev1.Sysctl{other}, pod.Spec.SecurityContext.Sysctls)
		require.JSONEq(t, `{"podIfName":"n.1","interfaceSysctlIPv4":{"rp_filter":"0"},"interfaceSysctlIPv6":{"accept_ra":"2"}}`,
			string(p.Claims[0].Template.Spec.Spec.Devices.Config[0].Opaque.Parameters.Raw))
	}
	pod.Annotations[multus.SysctlsAnnotation] = "null"
	_, err := multus.Selections(pod, "red")
	require.ErrorContains(t, err, "remove it")
}
