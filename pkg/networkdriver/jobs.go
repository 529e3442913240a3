// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodepath"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// driftScanInterval is how often the agent looks for changes that others made to prepared devices.
const driftScanInterval = 10 * time.Second

// repairInterval is how often the agent retries renaming links whose name was taken when they returned to the host.
const repairInterval = 10 * time.Second

const lockJob, restoreJob = "node-lock", "restore"

// reasonDeviceQuarantined is the reason of the Node event about a quarantined device.
const reasonDeviceQuarantined = "DeviceQuarantined"

// jobs returns the agent's jobs in start order. They stop in reverse order, so that a running job does not report a
// stopped one as a problem.
func (a *agent) jobs() []job.Job {
	jobs := []job.Job{
		a.supervised(lockJob, func(ctx context.Context, health cell.Health) error {
			return a.Lock.Hold(ctx, health, a.ReportIdle, a.Started, a.sessionJournal)
		}),
		a.supervised("events", a.Events.Run),
		a.job("node", a.Node.Run),
		a.job("crd-schemas", func(ctx context.Context, health cell.Health) error {
			return a.CRDs.Run(ctx, health, a.Logger, a.RESTConfig)
		}),
		a.job("node-config-watcher", func(ctx context.Context, health cell.Health) error {
			return a.CRDs.WhileUsable(ctx, func(ctx context.Context) error { return a.Configs.Run(ctx, health) })
		}),
		job.OneShot("cluster-cidrs", panics.Guard(func(ctx context.Context, _ cell.Health) error {
			cidrs, _ := a.Config.clusterCIDRs() // Config.complete has checked the flag
			nodestatus.CheckClusterCIDRs(ctx, a.Logger, a.Clientset, a.Events, cidrs)
			return nil
		})),
		job.OneShot("foreign-mounts", panics.Guard(func(ctx context.Context, _ cell.Health) error {
			return a.ForeignMounts.Report(ctx, a.Logger, a.Events)
		})),
		a.job("node-config-status", a.Statuses.Run),
		a.repairJob("link-names", a.repairLinkNames),
		a.repairJob("nic-owners", a.repairOwners),
		a.repairJob("udev-rules", a.RepairUdevRules),
		a.job("journal-repair", func(ctx context.Context, health cell.Health) error {
			return a.newJournal("").KeepRepaired(ctx, health, a.sessionJournal, a.Shutdowner)
		}),
	}
	if traffic := a.metrics.traffic; traffic != nil {
		jobs = append(jobs, a.job("counter-baselines", func(ctx context.Context, _ cell.Health) error {
			traffic.Run(ctx)
			return nil
		}))
	}
	for _, r := range sessionJobs(a.kinds) {
		jobs = append(jobs, a.job(r.name, func(ctx context.Context, health cell.Health) error {
			if !concurrency.Wait(ctx, a.Started) {
				return nil
			}
			return r.run(a.session, ctx, health)
		}))
	}
	return append(jobs, a.job("driver", a.Run))
}

// supervised returns a job that is restarted after each failure until the agent stops.
func (a *agent) supervised(name string, run job.OneShotFunc) job.Job {
	return job.OneShot(name, panics.Guard(func(ctx context.Context, health cell.Health) error {
		a.Supervisor.Run(ctx, health, name, func(ctx context.Context) error { return run(ctx, health) })
		return nil
	}))
}

// job returns a job that starts once no other agent runs, and is restarted after each failure until the agent stops.
func (a *agent) job(name string, run job.OneShotFunc) job.Job {
	return a.supervised(name, func(ctx context.Context, health cell.Health) error {
		if !concurrency.Wait(ctx, a.Lock.Alone) {
			return nil
		}
		return run(ctx, health)
	})
}

// repairJob returns a job that runs periodically once no other agent runs.
func (a *agent) repairJob(name string, repair job.TimerFunc) job.Job {
	return job.Timer(name, panics.Guard(func(ctx context.Context) error {
		if !concurrency.IsClosed(a.Lock.Alone) {
			return nil
		}
		return repair(ctx)
	}), repairInterval)
}

// repairLinkNames retries the renames of links that returned to the host while their name was taken.
func (a *agent) repairLinkNames(ctx context.Context) error {
	if s := a.startedSession(); s != nil {
		return s.mover.Repair(ctx)
	}
	return nil
}

// repairOwners rewrites the deleted owner files of prepared NICs.
func (a *agent) repairOwners(context.Context) error {
	if s := a.startedSession(); s != nil {
		return s.RetakeNICs(nicOwners)
	}
	return nil
}

// sessionJob is a job of a session. The supervisor restarts it if it exits early.
type sessionJob struct {
	name string
	// run runs the job until the context ends.
	run func(*session, context.Context, cell.Health) error
	// external is true if the job's failures have causes outside the agent, so that restarting the agent does not help.
	external bool
}

// sessionJobs lists the jobs of a session in start order: the allocations are restored, the device managers fill the
// inventory, the devices are checked, the runtime is connected, drift is corrected, and then kubelet may call. The jobs
// stop in the reverse order.
func sessionJobs(kinds []device.Kind) []sessionJob {
	return slices.Concat([]sessionJob{
		{"inventory", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.Inventory.Run(ctx)
		}, false},
		{"claim-status", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.writer.Run(ctx)
		}, false},
		{restoreJob, func(s *session, ctx context.Context, h cell.Health) error {
			if !concurrency.Wait(ctx, s.agent.Lock.Held) {
				return nil
			}
			return s.Startup.Run(ctx, h)
		}, false},
		{"consumers", func(s *session, ctx context.Context, h cell.Health) error {
			return s.Guard.Follow(ctx, h, s.log)
		}, true},
		{"last-config", func(s *session, ctx context.Context, h cell.Health) error {
			return s.agent.KeepConfig(ctx, h)
		}, true},
		{"container-gate", func(s *session, ctx context.Context, _ cell.Health) error { return s.Gate.Run(ctx) }, true},
		{"device-metadata", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.Metadata.Run(ctx)
		}, true},
		{"xdp-guard", (*session).keepXDPGuard, false},
		{"node-paths", (*session).keepNodePaths, false},
		{"rule-changes", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.manager.Follow(ctx, s.changes)
		}, false},
		{"claim-queue", (*session).runClaimQueue, false},
		{"release", (*session).enableRelease, false},
		{"quarantine", (*session).watchQuarantine, false},
		{"addresses", (*session).keepAddresses, true},
		{"records", (*session).followRecords, false},
		{"announce", func(s *session, ctx context.Context, _ cell.Health) error { return s.announcer.Run(ctx) }, false},
		{"release-unclaimed", enableWhenConnected(allocation.StepReleaseOrphan), false},
	}, managerJobs(kinds), []sessionJob{
		{"health", func(s *session, ctx context.Context, _ cell.Health) error { return s.health.Run(ctx) }, false},
		{"nri", (*session).connectRuntime, false},
		{"reassign", enableWhenConnected(allocation.StepReassign, allocation.StepForget, allocation.StepLimit), false},
		{"repair-drift", (*session).scanForDrift, false},
		{"drops", (*session).reportDrops, false},
		{"device-check", (*session).serveChecks, false},
		{"kubelet", (*session).serveKubelet, true},
	})
}

// managerJobs returns one job for each device manager. Each waits for the prepared devices, which discovery must know.
func managerJobs(kinds []device.Kind) (jobs []sessionJob) {
	for i, kind := range kinds {
		run := func(s *session, ctx context.Context, health cell.Health) error {
			if concurrency.Wait(ctx, s.Restored()) && concurrency.Wait(ctx, s.Configured) {
				s.Managers[i].Run(ctx, health)
			}
			return nil
		}
		jobs = append(jobs, sessionJob{discovery.JobName(kind.Type), run, true})
	}
	return jobs
}

// restartHelps reports whether restarting the agent may fix a job that keeps failing.
func restartHelps(name string) bool {
	return name != lockJob && !strings.HasPrefix(name, discovery.JobPrefix) &&
		!slices.ContainsFunc(sessionJobs(nil), func(r sessionJob) bool { return r.name == name && r.external })
}

// runClaimQueue runs the background steps. It is the last job to stop that needs the watches of network policies.
func (s *session) runClaimQueue(ctx context.Context, _ cell.Health) error {
	s.enforcer.Start()
	defer s.enforcer.Close()
	return s.manager.Run(ctx)
}

// enableRelease allows background releases once the restored devices have been compared with the claims.
func (s *session) enableRelease(ctx context.Context, _ cell.Health) error {
	if concurrency.Wait(ctx, s.Startup.Compared) {
		s.manager.Enable(allocation.StepRelease)
	}
	<-ctx.Done()
	return nil
}

// enableWhenConnected returns a job that allows the steps once the runtime has also listed its sandboxes.
func enableWhenConnected(steps ...allocation.Step) func(*session, context.Context, cell.Health) error {
	return func(s *session, ctx context.Context, _ cell.Health) error {
		if err := (comparedRuntime{s.NRI, s.Startup.Compared}).WaitConnected(ctx); err != nil {
			return err
		}
		s.manager.Enable(steps...)
		<-ctx.Done()
		return nil
	}
}

// watchQuarantine reports each newly quarantined device in a Node event. It also reports the device to the allocation
// manager, which rechecks the device.
func (s *session) watchQuarantine(ctx context.Context, _ cell.Health) error {
	s.manager.Enable(allocation.StepRecheck)
	var reported logging.Problems[string]
	for ok := concurrency.Wait(ctx, s.Startup.Compared); ok; {
		reasons, changed := s.Quarantine()
		for _, device := range reported.Replace(slices.Sorted(maps.Keys(reasons))...) {
			s.agent.Events.WarnNode(reasonDeviceQuarantined,
				fmt.Sprintf("device %s is not published: %s", device, reasons[device]))
		}
		for device := range reasons {
			s.manager.Quarantined(device)
		}
		ok = concurrency.Wait(ctx, changed)
	}
	return nil
}

// reportDrops starts when the prepared devices are restored, because their counters are the baseline.
func (s *session) reportDrops(ctx context.Context, _ cell.Health) error {
	if concurrency.Wait(ctx, s.Restored()) {
		s.drops.Run(ctx, s.writer.DropsChanged)
	}
	return nil
}

// scanForDrift periodically compares the prepared devices with the kernel, from the moment that they are restored.
func (s *session) scanForDrift(ctx context.Context, _ cell.Health) error {
	s.manager.Enable(allocation.StepRepair, allocation.StepPolicy, allocation.StepAudit, allocation.StepSpoofFilter)
	for ok := concurrency.Wait(ctx, s.Restored()); ok; ok = concurrency.Sleep(ctx, driftScanInterval) {
		s.manager.ScanForDrift(ctx)
		rows, _ := s.manager.Executor.Rows()
		s.enforcer.Scan(rows)
		s.Guard.Review(s.hooks.Running())
		s.numa.Review()
	}
	return nil
}

// keepXDPGuard removes the BPF program with the last pod that needs it, and lets the claims follow its gaps. It first
// waits until all devices are known.
func (s *session) keepXDPGuard(ctx context.Context, _ cell.Health) error {
	defer s.xdp.Close()
	if !concurrency.Wait(ctx, s.Startup.Compared) {
		return nil
	}
	var rows []*tables.DRAAllocation
	needed := func() []kubetypes.UID {
		rows, _ = s.manager.Executor.Rows()
		return s.spoofing.FilteredPods(rows)
	}
	for concurrency.Sleep(ctx, driftScanInterval) {
		if s.xdp.Sweep(needed) {
			namespaces := map[string]bool{}
			for _, row := range rows {
				namespaces[row.ClaimNamespace] = true
			}
			for namespace := range namespaces {
				s.manager.PodsChanged(namespace)
			}
		}
	}
	s.xdp.Sweep(needed) // This agent may be the node's last.
	return nil
}

// keepNodePaths lets the node reach its own pods. It first waits until the runtime has listed them, so that a restart
// removes no path.
func (s *session) keepNodePaths(ctx context.Context, _ cell.Health) error {
	if err := (comparedRuntime{s.NRI, s.Startup.Compared}).WaitConnected(ctx); err != nil {
		return err
	}
	paths := nodepath.Keeper{
		Logger: s.log, DB: s.DB, Allocations: s.Allocations, Events: s.agent.Events,
		Sysctls: s.agent.Config.NetSysctlPath,
	}
	paths.Run(ctx)
	return nil
}

// keepAddresses releases addresses that no device has. It first waits until all devices are known, because the claims
// may list devices that the journal has lost.
func (s *session) keepAddresses(ctx context.Context, _ cell.Health) error {
	if !concurrency.Wait(ctx, s.Startup.Compared) {
		return nil
	}
	return s.Keeper.Run(ctx)
}

// connectRuntime connects to the runtime when the prepared devices are restored and the inventory is complete.
func (s *session) connectRuntime(ctx context.Context, _ cell.Health) error {
	_, discovered := s.Devices.Initialized(s.DB.ReadTxn())
	if !concurrency.Wait(ctx, s.Restored()) || !concurrency.Wait(ctx, discovered) {
		return nil
	}
	rows, _ := s.manager.Executor.Rows()
	s.spoofing.Prepare(rows) // The runtime would wait for this in its first request.
	return s.NRI.Run(ctx)
}

// serveKubelet registers with kubelet once the runtime is connected. Before that, nothing could move a prepared device
// into its pod.
func (s *session) serveKubelet(ctx context.Context, _ cell.Health) error {
	if err := s.NRI.WaitConnected(ctx); err != nil {
		return err
	}
	s.agent.NetManagers.AwaitLinkRules(ctx) // This happens once after a boot, so that no Prepare has to wait.
	return s.Kubelet.Run(ctx)
}

// comparedRuntime reports the container runtime as connected only once the restored devices have been compared with the
// claims. No claim may be prepared before that.
type comparedRuntime struct {
	dra.Runtime
	compared <-chan struct{}
}

// WaitConnected implements [dra.Runtime].
func (r comparedRuntime) WaitConnected(ctx context.Context) error {
	if !concurrency.Wait(ctx, r.compared) {
		return fmt.Errorf("the API server has not answered since the agent was started, "+
			"so the claims' devices are unknown: %w", ctx.Err())
	}
	return r.Runtime.WaitConnected(ctx)
}

// followRecords triggers the repair of the node's Addresses and claim statuses whenever someone else may have changed
// them. It also lets the running pods follow the bandwidth limits that the operator announces.
func (s *session) followRecords(ctx context.Context, _ cell.Health) error {
	keeper, statuses := s.Keeper.Keeper, s.writer
	reconnected := s.agent.Node.Reconnected.Changed()
	annotated, duplicated := (<-chan struct{})(s.Startup.Compared), (<-chan struct{})(s.Startup.Compared)
	recheck := time.Tick(time.Minute)
	for {
		select {
		case <-recheck:
			s.Limits.Recheck()
		case <-reconnected:
			reconnected = s.agent.Node.Reconnected.Changed()
			s.log.Info("The connection to the API server is back; comparing its records with the node")
			keeper.Recheck()
			statuses.Recheck()
		case <-annotated:
			var annotations map[string]string
			annotations, annotated = s.agent.annotations.Get()
			keeper.FollowOperator(annotations)
			if hasChanged := s.Limits.FollowOperator(annotations); hasChanged {
				s.manager.LimitsChanged()
			}
		case <-duplicated:
			var duplicates ipam.Duplicates
			duplicates, duplicated = keeper.Duplicates()
			statuses.SetDuplicates(duplicates.Describe)
		case <-ctx.Done():
			return nil
		}
	}
}

// serveChecks runs device checks. It first waits until the agent has the node's lock and knows which devices are free.
func (s *session) serveChecks(ctx context.Context, _ cell.Health) error {
	if !concurrency.Wait(ctx, s.Startup.Compared) {
		return nil
	}
	tester := devicecheck.New(devicecheck.Params{
		Logger: s.log, DB: s.DB, Devices: s.Devices, Faults: s.agent.Faults, Managers: s.manager.Restorer.Managers,
		Admission: s.manager.Admission, Executor: s.manager.Executor, Journal: s.Journal, HostIndex: s.mover.HostIndex,
		OpenNode:  func() (devicecheck.Node, error) { return conformance.NewHost(s.log, s.agent.Config.SysfsPath, s.mover) },
		Unpublish: s.checked.Set, NoRebind: s.agent.Config.RenewInterfaces == rebindNever,
	})
	s.Tester.Store(tester)
	return tester.Run(ctx)
}
