// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"
	"errors"
	"log/slog"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint/nodepath"
)

// linkKeeper is a device manager that creates interfaces for several devices, such as VLAN interfaces.
type linkKeeper interface {
	// RemoveUnused deletes those that nothing uses any more. A running manager does that by itself.
	RemoveUnused(ctx context.Context) error
}

// Remove removes the paths and what the managers keep from a node that has no agent and no prepared device.
func Remove(ctx context.Context, log *slog.Logger, sysctls string, managers []device.Manager) error {
	nothing := demand{isComplete: true}
	if !(paths{&nodepath.Reconciler{Logger: log, Sysctls: sysctls}}).reconcile(ctx, nothing) {
		return errors.New("the node's paths to its pods remain; the log has the cause")
	}
	if !newParents(log, managers).reconcile(ctx, nothing) {
		return errors.New("a parent's filter for other VLANs remains; the log has the cause, " +
			"or a pod that the journal lacks still has a subinterface")
	}
	var err error
	for _, m := range managers { // A path's link may have been the last user of a VLAN interface.
		if keeper, ok := m.(linkKeeper); ok {
			err = errors.Join(err, keeper.RemoveUnused(ctx))
		}
	}
	return err
}
