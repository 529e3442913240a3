// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package hosted

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"

	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/health"
)

const checkInterval = 2 * time.Second

// reportChecks shows the driver's probes in Cilium's module health. They must not reach Cilium's own probes, because a
// problem of a second network would then disturb all pods of the node.
func reportChecks(on Enabled, jobs job.Group, checks *health.Checks) {
	if !on {
		return
	}
	jobs.Add(job.OneShot("checks", func(ctx context.Context, module cell.Health) error {
		for ok := true; ok; ok = pause.For(ctx, checkInterval) {
			report(module, checks.Status())
		}
		return nil
	}))
}

func report(module cell.Health, status health.Status) {
	var failures []error
	for _, f := range status.Failures {
		failures = append(failures, fmt.Errorf("%s: %s", f.Check, f.Reason))
	}
	switch {
	case !status.Live:
		module.Degraded("The network driver needs a restart of this pod", errors.Join(failures...))
	case !status.Ready:
		module.Degraded("The network driver is not ready", errors.Join(failures...))
	default:
		module.OK("Ready")
	}
}

// restartRequest turns the driver's request for a shutdown into a failing check.
type restartRequest struct{ made atomic.Bool }

func newRestartRequest(checks *health.Checks) hive.Shutdowner {
	r := &restartRequest{}
	checks.AddLiveness("restart", func() error {
		if r.made.Load() {
			return errors.New("the driver requested a restart; the log has the reason")
		}
		return nil
	})
	return r
}

// Shutdown implements [hive.Shutdowner].
func (r *restartRequest) Shutdown(...hive.ShutdownOption) { r.made.Store(true) }
