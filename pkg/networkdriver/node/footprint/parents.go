// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"
	"errors"
	"log/slog"

	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// sweeper is a device manager that keeps something on the host's interfaces for its devices. The Setup of a device adds
// it, and its Free removes it.
type sweeper interface {
	// Sweep removes what earlier agents have left for other devices than the prepared ones. It adds nothing. isDone is
	// false if a later call may remove more.
	Sweep(ctx context.Context, prepared []types.Prepared) (isDone bool, _ error)
}

// parents is what the device managers keep on the host's interfaces.
type parents struct {
	log      *slog.Logger
	sweepers []sweeper
	failures logging.Problems[string]
}

func newParents(log *slog.Logger, managers []device.Manager) *parents {
	p := &parents{log: log}
	for _, m := range managers {
		if s, ok := m.(sweeper); ok {
			p.sweepers = append(p.sweepers, s)
		}
	}
	return p
}

func (*parents) follows(*tables.DRAAllocation) bool { return false }

func (p *parents) reconcile(ctx context.Context, d demand) (isIdle bool) {
	if !d.isComplete {
		return true
	}
	prepared := make([]types.Prepared, len(d.rows))
	for i, row := range d.rows {
		prepared[i] = types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment}
	}
	var err error
	isIdle = true
	for _, s := range p.sweepers {
		isDone, failure := s.Sweep(ctx, prepared)
		isIdle = isIdle && isDone
		err = errors.Join(err, failure)
	}
	if err != nil {
		p.log.Log(ctx, p.failures.Level(err.Error(), slog.LevelWarn),
			"Cannot remove what an earlier agent has left on the node's interfaces, retrying", "error", err)
		return false
	}
	p.failures.Solved()
	return isIdle
}

// openParents are the parents whose filter for other VLANs yields to a pod. That pod's Setup and Free change the filter,
// and this part lets the claims of the other pods follow.
type openParents struct{ gapsChanged func(namespace string) }

func (openParents) follows(row *tables.DRAAllocation) bool {
	return row.Config.AllowsSpoofing() && row.Config.VLAN() == 0 && row.ShareID != ""
}

func (p openParents) reconcile(_ context.Context, d demand) (isIdle bool) {
	d.reportGaps(p.gapsChanged)
	return true
}
