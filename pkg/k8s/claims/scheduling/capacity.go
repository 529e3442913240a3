// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduling

import resourceapi "k8s.io/api/resource/v1"

// The capacities of the devices that several claims use at the same time. Each allocation consumes one unit.
const (
	// CapacityLinks is a parent's maximum number of subinterfaces.
	CapacityLinks resourceapi.QualifiedName = "links"
	// CapacityVFs is the number of VFs that a pool has of a PF.
	CapacityVFs resourceapi.QualifiedName = "vfs"
)
