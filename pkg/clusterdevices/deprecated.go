// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"
)

// StateAllotted is the former name of [StateAllocated].
//
// Deprecated: Use [StateAllocated].
const StateAllotted = StateAllocated

// StateNotOffered is the former name of [StateNotPublished].
//
// Deprecated: Use [StateNotPublished].
const StateNotOffered = StateNotPublished

// Story is the former name of [Diagnosis].
//
// Deprecated: Use [Diagnosis].
type Story = Diagnosis

// Offer is the former name of [PublishedDevice].
//
// Deprecated: Use [PublishedDevice].
type Offer = PublishedDevice

// Offered is the former name of [Availability].
//
// Deprecated: Use [Availability].
type Offered = Availability

// OffersOf is the former name of [PublishedDevices].
//
// Deprecated: Use [PublishedDevices].
func OffersOf(slice *resourceapi.ResourceSlice) []PublishedDevice { return PublishedDevices(slice) }

// Withdrawn is the former name of [Unpublished].
//
// Deprecated: Use [Unpublished].
func Withdrawn(k Key, use *Use) Device { return Unpublished(k, use) }

// Story is the former name of [Cluster.Diagnose].
//
// Deprecated: Use [Cluster.Diagnose].
func (c *Cluster) Story(ctx context.Context, namespace, name, driver string) (*Diagnosis, error) {
	return c.Diagnose(ctx, namespace, name, driver)
}
