// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// ReleaseAbandoned has the steps of [Claim.Release] that change the node. It is for a device whose pod is gone, on a
// node without an agent. uncommit must store the row in the journal, so that an interrupted release can be repeated.
func (h *Host) ReleaseAbandoned(ctx context.Context, row *tables.DRAAllocation,
	uncommit func(*tables.DRAAllocation) error,
) error {
	if err := uncommit(row); err != nil {
		return err
	}
	if movesLink(row) {
		if err := h.Detach(ctx, "", row.PreparedDevice); err != nil && !errors.Is(err, links.ErrLinkGone) {
			return err
		}
	}
	row, err := h.Rebind(ctx, row, func(rebound *tables.DRAAllocation, _ string) error { return uncommit(rebound) })
	if err != nil {
		return err
	}
	return h.Free(ctx, row.PreparedDevice, row.Config)
}
