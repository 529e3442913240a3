// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

import (
	"encoding/json"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func claimWith(t *testing.T, d statustest.Device) *resourceapi.ResourceClaim {
	d.Request = "net"
	return &resourceapi.ResourceClaim{Status: statustest.Status(t, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: "pod"}}, d)}
}

func TestReleasedRecord(t *testing.T) {
	claim := claimWith(t, statustest.Device{
		Interface: "net1", MAC: "02:00:00:00:00:01",
		OnInterface: []string{"203.0.113.1/32", "fe80::1/64", "2001:db8::4/64"},
	})
	var err error
	claim.Status.Devices[0].Data.Raw, err = os.ReadFile("../../../../api/released/v0.2.0/stored/claim-status/version2-sriov.json")
	require.NoError(t, err)
	require.Equal(t, []Device{{
		Pod: "7b2f6c0d-3e41-4f8a-b5c9-1a2d3e4f5a6b", Request: "net", Pool: "node1/vfs", Network: "storage",
		Interface: "net1", MAC: "02:00:00:00:00:01", PCIAddress: "0000:03:00.1", Attached: true, Healthy: true,
		// The allocated IPv4 address hides the one that the pod added.
		Addresses:   []netip.Addr{netip.MustParseAddr("192.0.2.4"), netip.MustParseAddr("2001:db8::4")},
		ForServices: ForServices{Own: []netip.Prefix{netip.MustParsePrefix("192.0.2.4/24")}},
	}}, Of(claim))
}

func TestConditions(t *testing.T) {
	require.False(t, Of(claimWith(t, statustest.Device{Detached: true}))[0].Attached)
	require.False(t, Of(claimWith(t, statustest.Device{Unhealthy: types.CauseNoCarrier}))[0].Healthy)
	require.True(t, Of(claimWith(t, statustest.Device{Unhealthy: types.CauseSlowLink}))[0].Healthy)
	require.True(t, Of(claimWith(t, statustest.Device{Unhealthy: types.CauseMTUChanged}))[0].Healthy)
	require.True(t, Of(claimWith(t, statustest.Device{Unhealthy: types.CauseVLANMaybeFiltered}))[0].Healthy)
	require.False(t, Of(claimWith(t, statustest.Device{Unhealthy: types.CauseVLANFiltered}))[0].Healthy)
}

func TestIgnoredEntries(t *testing.T) {
	for name, change := range map[string]func(*resourceapi.ResourceClaimStatus){
		"deallocated":           func(s *resourceapi.ResourceClaimStatus) { s.Allocation = nil },
		"not in the allocation": func(s *resourceapi.ResourceClaimStatus) { s.Devices[0].Pool = "node2/vfs" },
		"no data":               func(s *resourceapi.ResourceClaimStatus) { s.Devices[0].Data = nil },
		"another driver's data": func(s *resourceapi.ResourceClaimStatus) { s.Devices[0].Data.Raw = []byte(`{"gpu":1}`) },
		"data of another type":  func(s *resourceapi.ResourceClaimStatus) { s.Devices[0].Data.Raw = []byte(`{"config":1}`) },
	} {
		claim := claimWith(t, statustest.Device{})
		change(&claim.Status)
		require.Empty(t, Of(claim), name)
	}
}

func TestBondIsHealthyWithOneMember(t *testing.T) {
	failed := statustest.Device{Request: "net", Bond: "bond0", Unhealthy: types.CauseNoCarrier}
	first := func(second statustest.Device) Device {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: "pod"}}
		return Of(&resourceapi.ResourceClaim{Status: statustest.Status(t, pod, failed, second)})[0]
	}
	require.True(t, first(statustest.Device{Request: "net", Bond: "bond0"}).Healthy)
	require.False(t, first(statustest.Device{Request: "net"}).Healthy, "the healthy device is no member")
	require.False(t, first(failed).Healthy)
}

// This package cannot import the agent's types, so it repeats how they name a bond and its members.
func TestBondHasTheAgentsNames(t *testing.T) {
	for _, name := range []string{"", "net1"} {
		config := types.DeviceConfig{PodIfName: name, Bond: &types.Bond{Mode: types.BondActiveBackup}, BondMember: 1}
		claim := claimWith(t, statustest.Device{})
		var err error
		claim.Status.Devices[0].Data.Raw, err = json.Marshal(types.Record{PodUID: "pod", Config: config})
		require.NoError(t, err)
		require.Equal(t, config.BondName(), Of(claim)[0].Bond)
		require.Equal(t, config.LinkName(), Of(claim)[0].Interface)
	}
}
