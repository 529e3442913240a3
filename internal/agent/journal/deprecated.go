// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package journal

import (
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Note calls [Journal.Save].
//
// Deprecated: Use [Journal.Save].
func (j *Journal) Note(row *tables.DRAAllocation, settled bool) error { return j.Save(row, settled) }

// Forget calls [Journal.Remove].
//
// Deprecated: Use [Journal.Remove].
func (j *Journal) Forget(row *tables.DRAAllocation) error { return j.Remove(row) }

// Readmit calls [Journal.EndQuarantine].
//
// Deprecated: Use [Journal.EndQuarantine].
func (j *Journal) Readmit(e *Entry) error { return j.EndQuarantine(e) }

// OweClaim calls [Journal.MarkNeedsReprepare].
//
// Deprecated: Use [Journal.MarkNeedsReprepare].
func (j *Journal) OweClaim(claim tables.ClaimRef) error { return j.MarkNeedsReprepare(claim) }

// SettleClaim calls [Journal.ClearNeedsReprepare].
//
// Deprecated: Use [Journal.ClearNeedsReprepare].
func (j *Journal) SettleClaim(claim kubetypes.UID) error { return j.ClearNeedsReprepare(claim) }

// OwedClaims calls [Journal.ClaimsToReprepare].
//
// Deprecated: Use [Journal.ClaimsToReprepare].
func (j *Journal) OwedClaims() []tables.ClaimRef { return j.ClaimsToReprepare() }

// SaveDebt calls [Journal.SavePendingRename].
//
// Deprecated: Use [Journal.SavePendingRename].
func (j *Journal) SaveDebt(d podnet.PendingRename) error { return j.SavePendingRename(d) }

// Debts calls [Journal.PendingRenames].
//
// Deprecated: Use [Journal.PendingRenames].
func (j *Journal) Debts() ([]podnet.PendingRename, error) { return j.PendingRenames() }
