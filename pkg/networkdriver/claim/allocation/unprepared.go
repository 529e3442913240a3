// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// reportUnprepared corrects the status of a claim without prepared devices, if it is from before a reboot or from a
// backup. cause is the error of a failed Prepare, or "".
func (r *Restorer) reportUnprepared(claim *resourceapi.ResourceClaim, cause string) {
	if r.hasOnlyFormerRecords(claim) {
		r.Observer.NotPrepared(claiminfo.Ref(claim), cause)
	}
}

// hasOnlyFormerRecords reports whether the claim has records of this node, and none of their devices can still be in
// the pod. A device stays there if its record is invalid or its journal entry is unreadable.
func (r *Restorer) hasOnlyFormerRecords(claim *resourceapi.ResourceClaim) (found bool) {
	mayHaveEntry := slices.ContainsFunc(r.Journal.Entries(), func(e *journal.Entry) bool {
		return e.ClaimUID == claim.UID || e.ClaimUID == ""
	})
	for _, entry := range claim.Status.Devices {
		if _, ours := pools.Configured(r.NodeName, entry.Pool); !ours || entry.Driver != r.DriverName {
			continue
		}
		if entry.Data == nil {
			return false
		}
		record, err := types.DecodeRecord(entry.Data.Raw)
		if err != nil {
			return false
		}
		if record.BootID == r.BootID && (mayHaveEntry || record.Journal != r.Journal.ID()) {
			return false
		}
		found = true
	}
	return found
}
