// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestUnpreparedDeviceQuotesTheWaitForAnAddress(t *testing.T) {
	const full = "network fabric: no address is left in 10.0.0.0/30: node node1 has used up its prefix"
	waits := Event{Reason: "WaitsForAddress", Message: full}
	failed := func(cause string) Event {
		return Event{Reason: "FailedPrepareDynamicResources", Message: "Failed to prepare dynamic resources: " + cause}
	}
	for _, c := range []struct {
		events []Event
		want   string
	}{
		{nil, "check that kubelet"},
		{[]Event{waits}, full},
		{[]Event{waits, failed(full)}, full},
		{[]Event{failed("the device is gone"), waits}, full},
		{[]Event{waits, failed("the device is gone")}, "check the FailedPrepareDynamicResources events"},
	} {
		d := &diagnoser{Diagnosis: &Diagnosis{Events: c.events}, pod: &corev1.Pod{}}
		d.findInDevice(&ClaimState{}, &Device{State: StateAllocated, Use: &Use{}})
		require.Len(t, d.Missing, 1)
		require.Contains(t, d.Missing[0].What+d.Missing[0].Do, c.want)
	}
}
