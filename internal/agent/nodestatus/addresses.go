// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nodestatus

import "github.com/cilium/networkdriver/pkg/networkdriver/tables"

// ReasonDuplicateAddress is the reason of the event about an address of a pod that another host has.
const ReasonDuplicateAddress = "DuplicateAddress"

// DuplicateAddress records that event on the row's pod.
func (e *Events) DuplicateAddress(row *tables.DRAAllocation, message string) {
	e.warn(podReference(row.ClaimNamespace, row.PodName, row.PodUID), ReasonDuplicateAddress, message)
}
