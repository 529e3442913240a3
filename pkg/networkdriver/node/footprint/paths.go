// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"

	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint/nodepath"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// paths are the links, routes and rules through which the node reaches its own pods.
type paths struct{ reconciler *nodepath.Reconciler }

func (paths) follows(row *tables.DRAAllocation) bool { return nodepath.Concerns(row) }

// reconcile is idle on a node without such pods, once it has removed what an earlier agent has left.
func (p paths) reconcile(ctx context.Context, d demand) (isIdle bool) {
	rows := followedBy(p, d.rows)
	succeeded := p.reconciler.Reconcile(ctx, rows, d.isComplete)
	return succeeded && len(rows) == 0
}
