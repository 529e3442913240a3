// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// repairInterval is how often the agent repairs its files, and retries renaming links whose name was taken when they
// returned to the host.
const repairInterval = 10 * time.Second

// clusterCIDRsInterval is long, because each check is a request to the API server.
const clusterCIDRsInterval = 15 * time.Minute

const lockJob = "node-lock"

// jobs returns the agent's jobs, each with the phase that it needs. They stop in reverse order, so that a running job
// does not report a stopped one as a problem.
func (a *agent) jobs() []job.Job {
	jobs := []job.Job{
		a.job(lockJob, phase.Launched, func(ctx context.Context, health cell.Health) error {
			return a.Lock.Hold(ctx, health, a.ReportIdle, a.sessionJournal)
		}),
		a.job("events", phase.Launched, a.Events.Run),
		a.job("node", phase.Alone, a.Node.Run),
		a.job("crd-schemas", phase.Alone, func(ctx context.Context, health cell.Health) error {
			return a.CRDs.Run(ctx, health, a.Logger, a.RESTConfig)
		}),
		a.job("node-config-watcher", phase.Alone, func(ctx context.Context, health cell.Health) error {
			return a.CRDs.WhileUsable(ctx, func(ctx context.Context) error { return a.Configs.Run(ctx, health) })
		}),
		a.job("node-subnets", phase.Alone, func(ctx context.Context, _ cell.Health) error {
			return a.Cluster.FollowNode(ctx, hostnet.OwnPrefixes(a.Logger), a.Node.Addresses)
		}),
		a.once("cluster-cidrs", phase.Configured, a.followClusterCIDRs),
		a.once("foreign-mounts", phase.Launched, func(ctx context.Context) error {
			return a.ForeignMounts.Report(ctx, a.Logger, a.Events)
		}),
		a.job("node-config-status", phase.Alone, a.Statuses.Run),
		a.repairJob("link-names", phase.Started, func(ctx context.Context) error { return a.session.mover.Repair(ctx) }),
		a.repairJob("nic-owners", phase.Started, func(context.Context) error { return a.session.RetakeNICs(nicOwners) }),
		a.repairJob("udev-rules", phase.Alone, a.RepairUdevRules),
		a.job("journal-repair", phase.Alone, func(ctx context.Context, health cell.Health) error {
			return a.newJournal("").KeepRepaired(ctx, health, a.sessionJournal, a.Shutdowner)
		}),
	}
	if traffic := a.metrics.traffic; traffic != nil {
		jobs = append(jobs, a.job("counter-baselines", phase.Alone, func(ctx context.Context, _ cell.Health) error {
			traffic.Run(ctx)
			return nil
		}))
	}
	for _, j := range sessionJobs(a.kinds) {
		jobs = append(jobs, a.job(j.name, j.needs, func(ctx context.Context, health cell.Health) error {
			return j.run(a.session, ctx, health)
		}))
	}
	return append(jobs, a.job("driver", phase.Alone, a.Run))
}

// followClusterCIDRs reports the API servers that --cluster-cidrs omits, for as long as it does.
func (a *agent) followClusterCIDRs(ctx context.Context) error {
	cidrs, _ := a.Config.clusterIPSet() // Config.complete has checked the flag
	check := func() string {
		if a.Cluster.List() != nil { // The operator finds the API servers itself.
			return ""
		}
		return nodestatus.CheckClusterCIDRs(ctx, a.Logger, a.Clientset, cidrs)
	}
	nodestatus.Recheck(ctx, clusterCIDRsInterval, check, func(message string) {
		a.OutsideClusterCIDRs.Set(message)
		if message != "" {
			a.Events.WarnNode(serving.ReasonOutsideClusterCIDRs, message)
		}
	})
	return nil
}

// job returns a job that starts in the given phase, and is restarted after each failure until the agent stops.
func (a *agent) job(name string, needs phase.Phase, run job.OneShotFunc) job.Job {
	return job.OneShot(name, panics.Guard(func(ctx context.Context, health cell.Health) error {
		a.Supervisor.Run(ctx, health, name, func(ctx context.Context) error {
			if !a.Phases.Wait(ctx, needs) {
				return nil
			}
			return run(ctx, health)
		})
		return nil
	}))
}

// once returns a job that runs once, in the given phase.
func (a *agent) once(name string, needs phase.Phase, run func(context.Context) error) job.Job {
	return job.OneShot(name, panics.Guard(func(ctx context.Context, _ cell.Health) error {
		if !a.Phases.Wait(ctx, needs) {
			return nil
		}
		return run(ctx)
	}))
}

// repairJob returns a job that runs periodically from the given phase on.
func (a *agent) repairJob(name string, needs phase.Phase, repair job.TimerFunc) job.Job {
	return job.Timer(name, panics.Guard(func(ctx context.Context) error {
		if !a.Phases.Has(needs) {
			return nil
		}
		return repair(ctx)
	}), repairInterval)
}

// restartHelps reports whether restarting the agent may fix a job that keeps failing.
func restartHelps(name string) bool {
	isExternal := func(j sessionJob) bool { return j.name == name && j.failures == external }
	return name != lockJob && !strings.HasPrefix(name, discovery.JobPrefix) &&
		!slices.ContainsFunc(sessionJobs(nil), isExternal)
}
