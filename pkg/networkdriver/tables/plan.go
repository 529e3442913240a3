// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

// Plan lists the changes that one Prepare makes to a claim's rows.
type Plan struct {
	Claim ClaimRef
	// Stale are rows of the claim to release first.
	Stale []*DRAAllocation
	// Keep are rows of the claim whose devices stay as they are.
	Keep []*DRAAllocation
	// SetUp are the rows to add or to replace. Their PreparedDevice is the device that is to be set up.
	SetUp []*DRAAllocation
}
