// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimcache strips the ResourceClaims of the one cache that the leader's components share.
package claimcache

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// Parts is a set of the parts of claims that components read. The cache keeps those of the running components.
type Parts uint8

const (
	// Devices is what package claimdevices reads, except the conditions. None of it is for a tenant to write.
	Devices Parts = 1 << iota
	// Shares is the capacity that a claim takes from shared devices.
	Shares
	// Generated is all of a claim that the webhook has generated, except its annotations.
	Generated
)

func (p Parts) has(part Parts) bool { return p&part != 0 }

// Strip is a cache transform that keeps the parts, and the claim's identity.
func (p Parts) Strip(object any) (any, error) {
	claim, ok := object.(*resourceapi.ResourceClaim)
	if !ok {
		return object, nil
	}
	if p.has(Generated) && claim.Labels[multus.GeneratedLabel] == "true" {
		claim.ManagedFields = nil
		claim.Annotations = nil // A tenant can set the label too.
		return claim, nil
	}
	kept := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{
		Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID, ResourceVersion: claim.ResourceVersion,
	}}
	if claim.Status.Allocation != nil {
		kept.Status = p.stripAllocated(&claim.Status)
	}
	return kept, nil
}

func (p Parts) stripAllocated(status *resourceapi.ResourceClaimStatus) (kept resourceapi.ResourceClaimStatus) {
	keepsDevices := p.has(Devices) && len(status.Devices) > 0
	if keepsDevices {
		kept.ReservedFor = status.ReservedFor
		kept.Devices = slices.Clone(status.Devices)
		for i := range kept.Devices {
			kept.Devices[i].Conditions = nil
		}
	}
	var results []resourceapi.DeviceRequestAllocationResult
	for _, r := range status.Allocation.Devices.Results {
		result := resourceapi.DeviceRequestAllocationResult{
			Request: r.Request, Driver: r.Driver, Pool: r.Pool, Device: r.Device, ShareID: r.ShareID,
		}
		if p.has(Shares) {
			result.ConsumedCapacity = r.ConsumedCapacity
			result.AdminAccess = r.AdminAccess
		}
		if keepsDevices || len(result.ConsumedCapacity) > 0 {
			results = append(results, result)
		}
	}
	if len(results) > 0 {
		kept.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: results}}
	}
	return kept
}
