// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Preparing gives the writer a claim that was just read and is about to be prepared.
func (w *Writer) Preparing(claim *resourceapi.ResourceClaim) {
	w.Cache.put(claim)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.ending, claim.UID)
}

// Unpreparing tells the writer that kubelet is unpreparing a claim that has devices. If Kubernetes deallocates the
// claim when its pod terminates, the writer leaves the removal of the claim's last entries to Kubernetes.
func (w *Writer) Unpreparing(uid kubetypes.UID) {
	if claim := w.Cache.get(uid); claim != nil && endsWithPod(claim) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.ending[uid] = true
	}
}

func (w *Writer) isEnding(claim tables.ClaimRef) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ending[claim.UID]
}

// writeDelay returns how long a change of the row waits for further changes before the status is written.
func writeDelay(row *tables.DRAAllocation) time.Duration {
	if row.Leaving() && row.LostFrom == "" {
		return detachedTime
	}
	return coalesceTime
}
