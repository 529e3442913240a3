// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"context"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// repairInterval is how often the agent repairs its files, and retries renaming links whose name was taken when they
// returned to the host.
const repairInterval = 10 * time.Second

// clusterCIDRsInterval is long, because each check is a request to the API server.
const clusterCIDRsInterval = 15 * time.Minute

// A restart of the agent would not repair these jobs.
const (
	lockJob       = "node-lock"
	lastConfigJob = "last-config"
)

// jobs returns the agent's jobs, each with the phase that it needs. They stop in reverse order, so that a running job
// does not report a stopped one as a problem.
func (a *Agent) jobs() []job.Job {
	jobs := []job.Job{
		a.job(lockJob, phase.Launched, func(ctx context.Context, health cell.Health) error {
			return a.Lock.Hold(ctx, health, a.ReportIdle, a.sessionJournal)
		}),
		a.job("events", phase.Launched, a.Events.Run),
		a.job("node", phase.Alone, a.Node.Run),
		a.job("crd-schemas", phase.Alone, func(ctx context.Context, health cell.Health) error {
			return a.CRDs.Run(ctx, health, a.Logger, a.params.RESTConfig)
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
		a.repairJob("link-names", phase.Started, func(ctx context.Context) error { return a.session.Mover.Repair(ctx) }),
		a.repairJob("nic-owners", phase.Started, func(context.Context) error { return a.RetakeNICs(a.session.Owners) }),
		a.repairJob("udev-rules", phase.Alone, a.RepairUdevRules),
		a.job("journal-repair", phase.Alone, func(ctx context.Context, health cell.Health) error {
			return a.newJournal().KeepRepaired(ctx, health, a.sessionJournal, a.params.Shutdowner)
		}),
	}
	if traffic := a.metrics.traffic; traffic != nil {
		jobs = append(jobs, a.job("counter-baselines", phase.Alone, wiring.Loops(traffic.Run)))
	}
	return append(jobs,
		a.job(lastConfigJob, phase.Restored, a.KeepConfig),
		a.job("parts", phase.Started, func(ctx context.Context, health cell.Health) error {
			return a.session.Jobs.Run(ctx, health)
		}),
		// A check must know which devices are free.
		a.job("device-check", phase.Compared, wiring.Runs(a.serveChecks)),
		a.job("driver", phase.Alone, a.Run),
	)
}

func (a *Agent) serveChecks(ctx context.Context) error {
	tester := devicecheck.New(a.session.Tester)
	a.Tester.Store(tester)
	return tester.Run(ctx)
}

// followClusterCIDRs reports the API servers that --cluster-cidrs omits, for as long as it does.
func (a *Agent) followClusterCIDRs(ctx context.Context) error {
	cidrs, _ := a.params.Config.ClusterIPSet() // Config.Complete has checked the flag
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
func (a *Agent) job(name string, needs phase.Phase, run job.OneShotFunc) job.Job {
	jobs := &wiring.Jobs{Supervisor: a.Supervisor, Phases: a.Phases}
	return job.OneShot(name, panics.Guard(func(ctx context.Context, health cell.Health) error {
		jobs.Supervise(ctx, health, wiring.Job{Name: name, Needs: needs, Run: run})
		return nil
	}))
}

// once returns a job that runs once, in the given phase.
func (a *Agent) once(name string, needs phase.Phase, run func(context.Context) error) job.Job {
	return job.OneShot(name, panics.Guard(func(ctx context.Context, _ cell.Health) error {
		if !a.Phases.Wait(ctx, needs) {
			return nil
		}
		return run(ctx)
	}))
}

// repairJob returns a job that runs periodically from the given phase on.
func (a *Agent) repairJob(name string, needs phase.Phase, repair job.TimerFunc) job.Job {
	return job.Timer(name, panics.Guard(func(ctx context.Context) error {
		if !a.Phases.Has(needs) {
			return nil
		}
		return repair(ctx)
	}), repairInterval)
}

// restartHelps reports whether restarting the agent may fix a job that keeps failing.
func (a *Agent) restartHelps(name string) bool {
	if name == lockJob || name == lastConfigJob {
		return false
	}
	s := a.startedSession()
	return s == nil || !s.Jobs.FailsExternally(name)
}
