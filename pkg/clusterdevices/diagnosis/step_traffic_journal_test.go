// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestFullJournalSparesRunningPods(t *testing.T) {
	claim := &resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{
		Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
			Results: []resourceapi.DeviceRequestAllocationResult{{Driver: "d", Pool: "n/p", Device: "vf"}},
		}},
		Devices: []resourceapi.AllocatedDeviceStatus{{Driver: "d", Pool: "n/p", Device: "vf",
			Conditions: []metav1.Condition{{Type: "Ready", Status: metav1.ConditionTrue, Reason: "Attached"}},
		}},
	}}
	device := &inventory.ListedDevice{}
	for _, use := range inventory.UsesOf(claim) {
		device.Use = use
	}
	for _, tt := range []struct {
		reason  string
		phase   corev1.PodPhase
		isFault bool
	}{
		{serving.ReasonJournalUnwritable, corev1.PodRunning, false},
		{serving.ReasonJournalUnwritable, corev1.PodPending, true},
		{problem.ReasonWaitingForNRI, corev1.PodRunning, true},
	} {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
		config.Status.Conditions = []metav1.Condition{
			{Type: v2alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: tt.reason},
		}
		d := &diagnoser{
			Diagnosis: &Diagnosis{}, configsRead: true,
			configs: map[string]*v2alpha1.CiliumNetworkDriverNodeConfig{"n": config},
			pod:     &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n"}, Status: corev1.PodStatus{Phase: tt.phase}},
		}
		require.Equal(t, tt.isFault, d.checkAgentOf(device), tt)
	}
}
