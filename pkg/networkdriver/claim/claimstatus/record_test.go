// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// condition returns the condition Ready of an entry that has no other condition but Healthy.
func condition(t *testing.T, entry resourceapi.AllocatedDeviceStatus) metav1.Condition {
	t.Helper()
	conditions := slices.DeleteFunc(slices.Clone(entry.Conditions),
		func(c metav1.Condition) bool { return c.Type == conditionHealthy })
	require.Len(t, conditions, 1)
	c := conditions[0]
	require.Equal(t, "Ready", c.Type)
	require.False(t, c.LastTransitionTime.IsZero())
	return c
}

func TestStatusOfPreparedDevices(t *testing.T) {
	claim := newClaim("c", with("net", "a"), with("x", "b"), fromClaim(`{"podIfName":"net1","vlan":5}`, "net"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a", "b")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)

	entries := f.api.Devices("c")
	require.Len(t, entries, 2)
	require.Equal(t, testDriver, entries[0].Driver)
	require.Equal(t, "node-1/pool", entries[0].Pool)
	require.Equal(t, "a", entries[0].Device)
	require.Equal(t, "b", entries[1].Device)
	require.Nil(t, entries[0].NetworkData)
	c := condition(t, entries[0])
	require.Equal(t, metav1.ConditionFalse, c.Status)
	require.Equal(t, "Prepared", c.Reason)
	record, err := types.DecodeRecord(entries[0].Data.Raw)
	require.NoError(t, err)
	require.JSONEq(t, `{"name":"a","found":true}`, string(record.Device))
	record.Device = nil
	require.Equal(t, types.Record{Version: types.RecordVersion, Manager: types.DeviceManagerTypeSRIOV, PodUID: "uid-pod-c",
		BootID: testBoot, Config: types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)}}, record)
}

func TestStatusOf(t *testing.T) {
	row := &tables.DRAAllocation{DeviceName: "a", Pool: "p", PreparedDevice: &claimtest.FakeDevice{Name: "a"}}
	status := func(change func(*tables.DRAAllocation)) deviceStatus {
		s, err := statusOf(row.With(change), testNode, testBoot, "")
		require.NoError(t, err)
		return s
	}
	for reason, attachment := range map[string]*types.Attachment{"Prepared": nil, "Attached": {SandboxID: "sandbox", NetNS: "/run/netns/x"}} {
		s := status(func(r *tables.DRAAllocation) {
			r.PreparedDevice = &claimtest.FakeDevice{Name: "a", NoLink: true}
			r.Attachment = attachment
		})
		require.Equal(t, metav1.ConditionTrue, s.Ready, "a device without a link is ready when it is set up")
		require.Equal(t, reason, s.Reason)
		require.Equal(t, "set up; the device has no network interface that could be moved into the pod", s.Message)
		entries, err := configured(applyConfigOf(tables.ClaimRef{}, testDriver, []deviceStatus{s}, nil))
		require.NoError(t, err)
		require.Nil(t, entries[0].NetworkData)
	}

	s := status(func(r *tables.DRAAllocation) { r.Attachment = &types.Attachment{SandboxID: "sandbox", Moved: true} })
	require.Equal(t, metav1.ConditionTrue, s.Ready)
	require.Equal(t, "Moved", s.Reason)
	require.Equal(t, "the pod has moved the interface into a network namespace of its own", s.Message)

	s = status(func(r *tables.DRAAllocation) { r.Attachment = &types.Attachment{IfName: "net0", Again: true} })
	require.Equal(t, metav1.ConditionTrue, s.Ready)
	require.Equal(t, "interface net0 is in the pod again, after it was gone from there: addresses and routes that it had are lost", s.Message)
	s = status(func(r *tables.DRAAllocation) {
		r.Attachment = &types.Attachment{IfName: "net0"}
		r.Config = types.DeviceConfig{Network: "racks", Joined: &types.Network{Lacks: types.IPv4}}
	})
	require.Equal(t, metav1.ConditionTrue, s.Ready)
	require.Equal(t, "interface net0 is in the pod, without an IPv4 address: network racks has no subnet of that family for this node", s.Message)

	s = status(func(r *tables.DRAAllocation) { r.Error = "attach: name \xff taken" })
	require.Equal(t, metav1.ConditionFalse, s.Ready)
	require.Equal(t, "Failed", s.Reason)
	require.Equal(t, "attach: name ? taken", s.Message)

	var ips []string
	for i := range 20 {
		ips = append(ips, fmt.Sprintf("192.0.2.%d/24", i), fmt.Sprintf("192.0.2.%d/24", i))
	}
	s = status(func(r *tables.DRAAllocation) {
		r.Error = strings.Repeat("ä", 5000)
		r.Attachment = &types.Attachment{IfName: strings.Repeat("x", 300), MAC: strings.Repeat("0", 300),
			IPs: append([]string{"", "192.0.2.1", "fe80::1%eth0/64", "2001:DB8::1/64"}, ips...)}
	})
	require.Len(t, s.Message, maxMessageLen)
	require.Len(t, s.IfName, resourceapi.NetworkDeviceDataInterfaceNameMaxLength)
	require.Len(t, s.MAC, resourceapi.NetworkDeviceDataHardwareAddressMaxLength)
	require.Len(t, s.IPs, resourceapi.NetworkDeviceDataMaxIPs)
	require.Equal(t, []string{"2001:db8::1/64", "192.0.2.0/24"}, s.IPs[:2])
	require.Equal(t, metav1.ConditionFalse, s.Ready, "an error counts also while attached")

	_, err := statusOf(row.With(func(r *tables.DRAAllocation) {
		r.PreparedDevice = &claimtest.FakeDevice{Name: "a",
			Pad: strings.Repeat("x", resourceapi.AllocatedDeviceStatusDataMaxLength)}
	}), testNode, testBoot, "")
	require.ErrorContains(t, err, "a claim's status holds at most 10240 for a device")
}

// A record that does not fit the status fails Prepare, which rolls back.
func TestPrepareRecordTooLarge(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim))
	f.AddDevice(&claimtest.FakeDevice{Name: "a", Pad: strings.Repeat("x", 20000)})
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, "record the devices in the claim's status: device a: the record has")
	require.Equal(t, []string{"setup a", "free a"}, f.Host.TakeCalls())
	require.Empty(t, f.Rows())
}
