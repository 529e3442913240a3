// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package statustest builds the status of a ResourceClaim as the scheduler and an agent write it, for tests.
package statustest

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Device describes a VF.
type Device struct {
	Request, Network, Interface, MAC, Driver string
	// Allocated are the addresses from the network, and OnInterface are the interface's additional addresses.
	Allocated, OnInterface []string
	// Bond, if set, makes all devices members of a bond with that name.
	Bond string
	// Detached sets the condition Ready to False.
	Detached bool
	// Unhealthy, if set, is the reason of the condition Healthy.
	Unhealthy types.Cause
	// Policy is the spec.policy of the network.
	Policy *v2alpha1.PolicyEnforcement
}

// Status returns the status of a claim whose devices are prepared for the pod. Device i has the PCI address
// 0000:03:00.i.
func Status(tb testing.TB, pod *corev1.Pod, devices ...Device) resourceapi.ResourceClaimStatus {
	tb.Helper()
	const driver, pool = v2alpha1.DefaultDriverName, "node1/vfs"
	status := resourceapi.ResourceClaimStatus{
		Allocation:  &resourceapi.AllocationResult{},
		ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod.Name, UID: pod.UID}},
	}
	for i, d := range devices {
		config := types.DeviceConfig{Network: d.Network, Driver: d.Driver}
		if d.Bond != "" {
			config.PodIfName = d.Bond
			config.Bond = &types.Bond{Mode: types.BondActiveBackup}
			config.BondMember = i
		}
		if d.Network != "" {
			config.Joined = &types.Network{Policy: d.Policy}
			for _, prefix := range d.Allocated {
				config.Joined.Addresses = append(config.Joined.Addresses, netip.MustParsePrefix(prefix))
			}
		}
		record, err := json.Marshal(types.Record{
			Version: types.RecordVersion, Manager: types.DeviceManagerTypeSRIOV, PodUID: pod.UID,
			BootID: "boot", Config: config, Device: fmt.Appendf(nil, `{"pciAddr":"0000:03:00.%d"}`, i),
		})
		require.NoError(tb, err)
		entry := resourceapi.AllocatedDeviceStatus{
			Driver: driver, Pool: pool, Device: fmt.Sprintf("0000-03-00-%d", i), Data: &runtime.RawExtension{Raw: record},
			Conditions: []metav1.Condition{
				condition("Ready", !d.Detached, "Prepared"), condition("Healthy", d.Unhealthy == "", string(d.Unhealthy)),
			},
		}
		if d.Interface != "" {
			entry.NetworkData = &resourceapi.NetworkDeviceData{
				InterfaceName: d.Interface, HardwareAddress: d.MAC, IPs: append(d.OnInterface, d.Allocated...),
			}
		}
		status.Devices = append(status.Devices, entry)
		status.Allocation.Devices.Results = append(status.Allocation.Devices.Results,
			resourceapi.DeviceRequestAllocationResult{Request: d.Request, Driver: driver, Pool: pool, Device: entry.Device})
	}
	return status
}

func condition(kind string, holds bool, reasonIfFalse string) metav1.Condition {
	c := metav1.Condition{Type: kind, Status: metav1.ConditionTrue, Reason: kind, LastTransitionTime: metav1.Now()}
	if !holds {
		c.Status = metav1.ConditionFalse
		c.Reason = reasonIfFalse
	}
	return c
}
