// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// explain adds the required RBAC permissions to a Forbidden error.
func (w *Writer) explain(err error) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	return fmt.Errorf("the driver's service account needs the verbs patch and update on resourceclaims/status in resource.k8s.io, and with "+
		"Kubernetes 1.36 or later associated-node:patch and associated-node:update on resourceclaims/driver named %s: %w", w.DriverName, err)
}

// isRefused is true for a write that the API server understood and will refuse again.
func isRefused(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) }

// isGone reports whether the write failed because the claim no longer belongs to this node: it was deleted, recreated
// under the same name, or deallocated. The API server has then dropped the entries and accepts no new ones.
func (w *Writer) isGone(ctx context.Context, client ClaimClient, claim tables.ClaimRef, err error) bool {
	switch {
	case apierrors.IsNotFound(err):
		return true
	case apierrors.IsConflict(err), apierrors.IsInvalid(err):
		present, err := client.GetClaim(ctx, claim.Namespace, claim.Name)
		if err != nil {
			return apierrors.IsNotFound(err)
		}
		return present.UID != claim.UID || !claiminfo.IsAllocatedOn(present, w.DriverName, w.NodeName)
	default:
		return false
	}
}

// report logs a failure once per cause, until a write succeeds.
func (w *Writer) report(claim tables.ClaimRef, err error, message string) {
	c := cause{reason: string(apierrors.ReasonForError(err))}
	if apierrors.IsInvalid(err) || c.reason == "" {
		c.claim = claim.UID // the failure is specific to this claim
	}
	w.mu.Lock()
	known := w.reported[c]
	w.reported[c] = true
	w.mu.Unlock()
	if !known {
		w.Logger.Warn(message, "claim", claim, "error", err)
	}
}
