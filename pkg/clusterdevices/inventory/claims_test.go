// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package inventory

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestRecord checks that this package decodes the claim status data that the agent writes.
func TestRecord(t *testing.T) {
	for name, tt := range map[string]struct {
		config  types.DeviceConfig
		network string
		vlan    int
	}{
		"network": {types.DeviceConfig{Network: "storage", Joined: &types.Network{VLAN: 1001}}, "storage", 1001},
		"vlan":    {types.DeviceConfig{Vlan: ptr.To(7)}, "", 7},
		"neither": {types.DeviceConfig{}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			raw, err := json.Marshal(types.Record{PodUID: "pod", Config: tt.config, Device: json.RawMessage("{}")})
			require.NoError(t, err)
			var use Use
			holder := use.read(&resourceapi.AllocatedDeviceStatus{Data: &runtime.RawExtension{Raw: raw}})
			require.Equal(t, "pod", holder)
			require.Equal(t, tt.network, use.Network)
			require.Equal(t, tt.vlan, use.VLAN)
		})
	}
}

func TestLearnedAddressesAreShownApart(t *testing.T) {
	var use Use
	use.read(&resourceapi.AllocatedDeviceStatus{
		NetworkData: &resourceapi.NetworkDeviceData{IPs: []string{"192.0.2.5/24"}},
		Conditions: []metav1.Condition{
			{Type: "LearnedAddresses", Status: metav1.ConditionTrue, Message: "2001:db8::5/64 ; reboot"},
		},
	})
	require.Equal(t, []string{"192.0.2.5/24", "2001:db8::5/64(SLAAC)"}, AllAddresses(use.Addresses, use.Learned))
	require.Empty(t, use.problems)
}

func TestOutdatedRulesOfAHealthyDeviceAreAProblem(t *testing.T) {
	var use Use
	use.read(&resourceapi.AllocatedDeviceStatus{Conditions: []metav1.Condition{
		{Type: "Healthy", Status: metav1.ConditionTrue, Reason: "RulesOutdated"},
	}})
	require.Len(t, use.problems, 1)
}

func TestExemptionsAreNotesAndNoProblems(t *testing.T) {
	var use Use
	use.read(&resourceapi.AllocatedDeviceStatus{Conditions: []metav1.Condition{
		{Type: "SpoofingPossible", Status: metav1.ConditionTrue, Reason: "AllowSpoofing"},
		{Type: "PolicyEnforced", Status: metav1.ConditionFalse, Reason: "Bypassable"},
		{Type: "Healthy", Status: metav1.ConditionFalse, Reason: "NoCarrier"},
	}})
	require.Equal(t, []Note{{"SpoofingPossible", "AllowSpoofing", ""}, {"PolicyEnforced", "Bypassable", ""}}, use.Notes)
	require.Len(t, use.problems, 1)
}
