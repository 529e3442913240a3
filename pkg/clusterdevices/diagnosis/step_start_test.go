// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestAdminAccessNeedsNoEvent(t *testing.T) {
	ordinary := resourceapi.DeviceRequestAllocationResult{Driver: v2alpha1.DefaultDriverName, Device: "vf0"}
	monitoring := resourceapi.DeviceRequestAllocationResult{
		Driver: v2alpha1.DefaultDriverName, Device: "vf1", AdminAccess: new(true),
	}
	for name, test := range map[string]struct {
		results []resourceapi.DeviceRequestAllocationResult
		want    string
	}{
		"alone":          {[]resourceapi.DeviceRequestAllocationResult{monitoring}, "adminAccess to device vf1"},
		"beside another": {[]resourceapi.DeviceRequestAllocationResult{ordinary, monitoring}, "adminAccess to device vf1"},
		"without":        {[]resourceapi.DeviceRequestAllocationResult{ordinary}, "has not prepared"},
	} {
		t.Run(name, func(t *testing.T) {
			claim := &resourceapi.ResourceClaim{}
			claim.Status.Allocation = &resourceapi.AllocationResult{}
			claim.Status.Allocation.Devices.Results = test.results
			d := newDiagnoser(nil, &corev1.Pod{Spec: corev1.PodSpec{NodeName: "node1"}})
			d.drivers = []string{v2alpha1.DefaultDriverName}
			d.Claims = []ClaimState{{PodClaim: "net", Name: "net"}}
			d.addClaim(&d.Claims[0], claim)
			d.addDevices(nil, false)

			d.checkStart()
			require.Len(t, d.Missing, 1)
			require.Contains(t, d.Missing[0].What, test.want)
		})
	}
}
