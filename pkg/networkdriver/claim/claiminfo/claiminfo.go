// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claiminfo answers simple questions about a ResourceClaim object.
package claiminfo

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Ref returns the reference to a claim.
func Ref(claim *resourceapi.ResourceClaim) tables.ClaimRef {
	return tables.ClaimRef{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID}
}

// Results returns the claim's allocation results for the driver.
func Results(claim *resourceapi.ResourceClaim, driver string) []resourceapi.DeviceRequestAllocationResult {
	if claim.Status.Allocation == nil {
		return nil
	}
	var ours []resourceapi.DeviceRequestAllocationResult
	for _, result := range claim.Status.Allocation.Devices.Results {
		if result.Driver == driver {
			ours = append(ours, result)
		}
	}
	return ours
}

// DeviceName identifies an allocated device, or the allocated share of it. See [tables.DRAAllocation.Allocated].
func DeviceName(result resourceapi.DeviceRequestAllocationResult) string {
	return types.ShareName(result.Device, ptr.Deref(result.ShareID, ""))
}

// IsPod reports whether a claim's consumer is a pod.
func IsPod(consumer resourceapi.ResourceClaimConsumerReference) bool {
	return consumer.APIGroup == "" && consumer.Resource == "pods"
}

// IsAllocatedOn reports whether any device of the driver on the node is allocated to the claim.
func IsAllocatedOn(claim *resourceapi.ResourceClaim, driver, node string) bool {
	return slices.ContainsFunc(Results(claim, driver), func(result resourceapi.DeviceRequestAllocationResult) bool {
		_, ours := pools.Configured(node, result.Pool)
		return ours
	})
}

// Device identifies a device that was prepared for a claim.
type Device struct {
	Claim                    kubetypes.UID
	Driver, Node, Pool, Name string
}

// Holds reports whether the claim, which may be nil, is the device's claim, still has the device in its allocation, and
// is reserved for a pod. It does not check which pod, because a device follows its claim to a new pod.
func Holds(claim *resourceapi.ResourceClaim, d Device) bool {
	if claim == nil || claim.UID != d.Claim {
		return false
	}
	allocated := slices.ContainsFunc(Results(claim, d.Driver), func(r resourceapi.DeviceRequestAllocationResult) bool {
		pool, ours := pools.Configured(d.Node, r.Pool)
		return ours && pool == d.Pool && DeviceName(r) == d.Name
	})
	return allocated && slices.ContainsFunc(claim.Status.ReservedFor, IsPod)
}

// RecordedVF is the VF that a claim's status names for a share of a PF. BootID identifies the node's boot during
// which the VF was assigned.
type RecordedVF struct{ Name, BootID string }

// RecordedVFOf returns the zero value if the status names no VF. Others can write the status, so the caller has to
// check that the claim may have this VF.
func RecordedVFOf(claim *resourceapi.ResourceClaim, result resourceapi.DeviceRequestAllocationResult) RecordedVF {
	if record := RecordOf(claim, result); record.Config.PFShare != nil {
		return RecordedVF{record.Config.PFShare.VF, record.BootID}
	}
	return RecordedVF{}
}

// RecordOf returns the untrusted record of an allocated device, or the zero value if the status has no valid one.
func RecordOf(claim *resourceapi.ResourceClaim, result resourceapi.DeviceRequestAllocationResult) types.Record {
	for _, entry := range claim.Status.Devices {
		if entry.Driver != result.Driver || entry.Pool != result.Pool || entry.Device != result.Device ||
			ptr.Deref(entry.ShareID, "") != string(ptr.Deref(result.ShareID, "")) || entry.Data == nil {
			continue
		}
		if record, err := types.DecodeRecord(entry.Data.Raw); err == nil {
			return record
		}
	}
	return types.Record{}
}
