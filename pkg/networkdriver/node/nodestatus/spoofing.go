// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"maps"
	"slices"
)

// ReasonSpoofingPossible is a cause for which pods of the node can forge the sources of their frames.
const ReasonSpoofingPossible = "SpoofingPossible"

// AddSpoofing adds one notice for each such cause that no administrator has chosen. A tenant's pod can have one, so none
// makes the node Degraded.
func (v *View) AddSpoofing() {
	pools := map[string][]string{}
	for _, row := range v.Allocations {
		message := row.Spoofing.Message
		if row.Attachment != nil && row.Spoofing.NeedsFix && !slices.Contains(pools[message], row.Pool) {
			pools[message] = append(pools[message], row.Pool)
		}
	}
	for _, message := range slices.Sorted(maps.Keys(pools)) {
		v.Notices = append(v.Notices, Problem{
			Reason: ReasonSpoofingPossible, Pools: slices.Sorted(slices.Values(pools[message])),
			Message: "a claim reports that " + message,
		})
	}
}
