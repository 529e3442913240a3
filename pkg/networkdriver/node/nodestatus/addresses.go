// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import "github.com/cilium/networkdriver/pkg/networkdriver/tables"

// ReasonDuplicateAddress is the reason of the event for a pod whose address another host also uses.
const ReasonDuplicateAddress = "DuplicateAddress"

// DuplicateAddress records a [ReasonDuplicateAddress] event on the row's pod.
func (e *Events) DuplicateAddress(row *tables.DRAAllocation, message string) {
	e.warn(podReference(row.ClaimNamespace, row.PodName, row.PodUID), ReasonDuplicateAddress, message)
}
