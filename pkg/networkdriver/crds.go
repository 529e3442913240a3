// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// crdGuard makes unusable CRDs look like an unreachable API server to the components that use custom resources. They
// keep what they know and retry, so running pods are not affected.
type crdGuard struct {
	crdschema.Guard
	log    *slog.Logger
	config *rest.Config
}

func (g *crdGuard) run(ctx context.Context, health cell.Health) error {
	return g.Run(ctx, health, g.log, g.config)
}

// whileUsable returns a job that starts again after the CRDs were repaired.
func (g *crdGuard) whileUsable(run job.OneShotFunc) job.OneShotFunc {
	return func(ctx context.Context, health cell.Health) error {
		return g.WhileUsable(ctx, func(ctx context.Context) error { return run(ctx, health) })
	}
}

type permitFunc = func(context.Context, *tables.DRAAllocation) error

// before refuses each new device while the CRDs are not usable, and otherwise lets permit decide.
func (g *crdGuard) before(permit permitFunc) permitFunc {
	return func(ctx context.Context, row *tables.DRAAllocation) error {
		if err := g.Check(ctx); err != nil {
			return err
		}
		return permit(ctx, row)
	}
}

// followCRDs reports outdated and unusable CRDs. With unusable ones no node config arrives, so it starts a session for
// the running pods.
func (a *agent) followCRDs(ctx context.Context, watch *statedb.WatchSet) {
	state, changed := a.crds.State()
	watch.Add(changed)
	a.outdated = a.warnOnce(a.outdated, nodestatus.ReasonOutdatedCRD, state.Outdated)
	earlier := a.foreign
	if a.foreign = a.warnOnce(earlier, nodestatus.ReasonForeignCRD, state.Problem); a.foreign != nil && a.foreign != earlier {
		a.startFromLast("the CRDs are not usable")
		if a.session == nil {
			a.serveExisting(ctx, v2alpha1.DefaultDriverName)
		}
	}
}

// warnOnce returns the problem that has the message, or nil if that is empty. A new message causes a Node event.
func (a *agent) warnOnce(earlier *nodestatus.Problem, reason, message string) *nodestatus.Problem {
	switch {
	case message == "":
		return nil
	case earlier != nil && earlier.Message == message:
		return earlier
	}
	a.events.WarnNode(reason, message)
	return &nodestatus.Problem{Reason: reason, Message: message}
}
