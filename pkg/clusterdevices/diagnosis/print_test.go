// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

func TestExemptionsArePrintedAsNotes(t *testing.T) {
	use := useReporting(
		metav1.Condition{Type: "Ready", Status: metav1.ConditionTrue, Message: "interface net1 is in the pod"},
		metav1.Condition{Type: "SpoofingPossible", Status: metav1.ConditionTrue, Reason: "PodCapabilities", Message: "it can\nFix: reboot"},
		metav1.Condition{Type: "PolicyEnforced", Status: metav1.ConditionFalse, Reason: "Bypassable", Message: "it can too"},
	)
	d := Diagnosis{Claims: []ClaimState{{Devices: []inventory.ListedDevice{{Use: use}}}}}
	for _, wide := range []bool{false, true} {
		var out strings.Builder
		require.NoError(t, d.Print(&out, wide, time.Now()))
		require.Regexp(t, `(?i)note:? +SpoofingPossible \(PodCapabilities\): "it can\\nFix: reboot"\n`, out.String())
		require.Regexp(t, `(?i)note:? +PolicyEnforced \(Bypassable\): "it can too"\n`, out.String())
	}
}

func TestLimitIsPrinted(t *testing.T) {
	printed := func(wide bool, egress, ingress uint64) string {
		use := &inventory.Use{Message: "interface net1 is in the pod", EgressLimit: egress, IngressLimit: ingress}
		d := Diagnosis{Claims: []ClaimState{{Devices: []inventory.ListedDevice{{Use: use}}}}}
		var out strings.Builder
		require.NoError(t, d.Print(&out, wide, time.Now()))
		return out.String()
	}
	require.Contains(t, printed(false, 10e6, 1e9), "Limit: egress 10Mbit/s, ingress 1Gbit/s\n")
	require.Contains(t, printed(true, 0, 1500), "limit ingress 1500bit/s\n")
	require.NotContains(t, printed(false, 0, 0), "Limit")
}

func TestDropsAndPoliciesArePrinted(t *testing.T) {
	const cause = "20 packets from 10.1.0.99 were dropped, because that is not this pod's address"
	printed := func(fix string) string {
		device := inventory.ListedDevice{Node: "node1", Use: useReporting(
			metav1.Condition{Type: "Ready", Status: metav1.ConditionTrue, Message: "interface net1 is in the pod"},
			metav1.Condition{Type: "PolicyEnforced", Status: metav1.ConditionTrue, Reason: "Enforced", Message: "the pod is isolated by db"},
		)}
		d := &diagnoser{Diagnosis: &Diagnosis{Claims: []ClaimState{{Devices: []inventory.ListedDevice{device}}}}}
		d.reportCondition(&device, inventory.DeviceProblem{
			Name: "FramesDropped", Value: "ForeignSource", Message: problem.Sprintf(cause).Fix("%s", fix),
		})
		var out strings.Builder
		require.NoError(t, d.Print(&out, false, time.Now()))
		return out.String()
	}
	out := printed(traffic.ForeignSource.Fix())
	require.Contains(t, out, `reports ForeignSource: "`+cause+"\"\nFix:   set interface.forwarding in the network, and recreate the pod\n")
	require.Contains(t, out, `PolicyEnforced (Enforced): "the pod is isolated by db"`)
	require.Contains(t, printed("run a tenant's command"), "Fix:   set interface.forwarding")

	both := traffic.ForeignSource.Fix() + "; " + traffic.DHCPServer.Fix()
	require.Contains(t, printed(both), "Fix:   "+both+"\n")
	require.Contains(t, printed(both+"; run a tenant's command"), "a tenant can forge")
}

func useReporting(conditions ...metav1.Condition) *inventory.Use {
	return inventory.UsesOf(&resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{
		Allocation: &resourceapi.AllocationResult{
			Devices: resourceapi.DeviceAllocationResult{Results: make([]resourceapi.DeviceRequestAllocationResult, 1)},
		},
		Devices: []resourceapi.AllocatedDeviceStatus{{Conditions: conditions}},
	}})[inventory.Key{}]
}
