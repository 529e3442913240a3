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
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodepath"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// driftScanInterval is how often the agent looks for changes that others made to prepared devices.
const driftScanInterval = 10 * time.Second

// repairInterval is how often the agent retries renaming links whose name was taken when they returned to the host.
const repairInterval = 10 * time.Second

const restoreJob = "restore"

// reasonDeviceQuarantined is the reason of the Node event about a quarantined device.
const reasonDeviceQuarantined = "DeviceQuarantined"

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
			return s.inventory.Run(ctx)
		}, false},
		{"claim-status", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.writer.Run(ctx)
		}, false},
		{restoreJob, (*session).restore, false},
		{"consumers", func(s *session, ctx context.Context, h cell.Health) error {
			return s.guard.Follow(ctx, h, s.log)
		}, true},
		{"last-config", (*session).keepConfig, true},
		{"container-gate", func(s *session, ctx context.Context, _ cell.Health) error { return s.gate.Run(ctx) }, true},
		{"device-metadata", func(s *session, ctx context.Context, _ cell.Health) error {
			return s.metadata.Run(ctx)
		}, true},
		{"xdp-guard", (*session).keepXDPGuard, false},
		{"node-paths", (*session).keepNodePaths, false},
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
		{"reassign", enableWhenConnected(allocation.StepReassign, allocation.StepForget), false},
		{"repair-drift", (*session).scanForDrift, false},
		{"drops", (*session).reportDrops, false},
		{"device-check", (*session).serveChecks, false},
		{"kubelet", (*session).serveKubelet, true},
	})
}

// restartHelps reports whether restarting the agent may fix a job that keeps failing.
func restartHelps(name string) bool {
	return name != lockJob && !strings.HasPrefix(name, managerJobPrefix) &&
		!slices.ContainsFunc(sessionJobs(nil), func(r sessionJob) bool { return r.name == name && r.external })
}

// jobs returns the agent's jobs in start order. They stop in reverse order, so that a running job does not report a
// stopped one as a problem.
func (a *agent) jobs() []job.Job {
	jobs := []job.Job{
		a.supervised(lockJob, a.holdLock),
		a.supervised("events", a.events.Run),
		a.job("node", a.node.Run),
		a.job("crd-schemas", a.crds.run),
		a.job("node-config-watcher", a.crds.whileUsable(a.configs.Run)),
		job.OneShot("cluster-cidrs", panics.Guard(a.checkClusterCIDRs)),
		job.OneShot("foreign-mounts", panics.Guard(a.reportForeignMounts)),
		a.job("node-config-status", a.statuses.Run),
		a.repairJob("link-names", a.repairLinkNames),
		a.repairJob("nic-owners", a.repairOwners),
		a.repairJob("udev-rules", a.repairUdevRules),
		a.job("journal-repair", a.repairJournal),
	}
	if traffic := a.metrics.traffic; traffic != nil {
		jobs = append(jobs, a.job("counter-baselines", func(ctx context.Context, _ cell.Health) error {
			traffic.Run(ctx)
			return nil
		}))
	}
	for _, r := range sessionJobs(a.kinds) {
		jobs = append(jobs, a.job(r.name, func(ctx context.Context, health cell.Health) error {
			if !wait(ctx, a.started) {
				return nil
			}
			return r.run(a.session, ctx, health)
		}))
	}
	return append(jobs, a.job("driver", a.run))
}

// supervised returns a job that is restarted after each failure until the agent stops.
func (a *agent) supervised(name string, run job.OneShotFunc) job.Job {
	return job.OneShot(name, panics.Guard(func(ctx context.Context, health cell.Health) error {
		a.supervisor.run(ctx, health, name, func(ctx context.Context) error { return run(ctx, health) })
		return nil
	}))
}

// repairLinkNames retries the renames of links that returned to the host while their name was taken.
func (a *agent) repairLinkNames(ctx context.Context) error {
	if s := a.startedSession(); s != nil {
		return s.mover.Repair(ctx)
	}
	return nil
}

// runClaimQueue runs the background steps. It is the last job to stop that needs the watches of network policies.
func (s *session) runClaimQueue(ctx context.Context, _ cell.Health) error {
	s.enforcer.Start()
	defer s.enforcer.Close()
	return s.Manager.Run(ctx)
}

// enableRelease allows background releases once the restored devices have been compared with the claims.
func (s *session) enableRelease(ctx context.Context, _ cell.Health) error {
	if wait(ctx, s.compared) {
		s.Manager.Enable(allocation.StepRelease)
	}
	<-ctx.Done()
	return nil
}

// enableWhenConnected returns a job that allows the steps once the runtime has also listed its sandboxes.
func enableWhenConnected(steps ...allocation.Step) func(*session, context.Context, cell.Health) error {
	return func(s *session, ctx context.Context, _ cell.Health) error {
		if err := (comparedRuntime{s.nri, s.compared}).WaitConnected(ctx); err != nil {
			return err
		}
		s.Manager.Enable(steps...)
		<-ctx.Done()
		return nil
	}
}

// watchQuarantine reports each newly quarantined device in a Node event. It also reports the device to the allocation
// manager, which rechecks the device.
func (s *session) watchQuarantine(ctx context.Context, _ cell.Health) error {
	s.Manager.Enable(allocation.StepRecheck)
	var reported logging.Problems[string]
	for ok := wait(ctx, s.compared); ok; {
		reasons, changed := s.quarantine()
		for _, device := range reported.Replace(slices.Sorted(maps.Keys(reasons))...) {
			s.agent.events.WarnNode(reasonDeviceQuarantined,
				fmt.Sprintf("device %s is not published: %s", device, reasons[device]))
		}
		for device := range reasons {
			s.Manager.Quarantined(device)
		}
		ok = wait(ctx, changed)
	}
	return nil
}

// reportDrops starts when the prepared devices are restored, because their counters are the baseline.
func (s *session) reportDrops(ctx context.Context, _ cell.Health) error {
	if _, restored := s.allocations.Initialized(s.db.ReadTxn()); wait(ctx, restored) {
		s.drops.Run(ctx)
	}
	return nil
}

// scanForDrift periodically compares the prepared devices with the kernel, from the moment that they are restored.
func (s *session) scanForDrift(ctx context.Context, _ cell.Health) error {
	_, restored := s.allocations.Initialized(s.db.ReadTxn())
	s.Manager.Enable(allocation.StepRepair, allocation.StepPolicy, allocation.StepAudit, allocation.StepSpoofFilter)
	for ok := wait(ctx, restored); ok; ok = concurrency.Sleep(ctx, driftScanInterval) {
		s.Manager.ScanForDrift(ctx)
		rows, _ := s.Manager.Executor.Rows()
		s.enforcer.Scan(rows)
		s.guard.Review(s.Hooks.Running())
		s.numa.Review()
	}
	return nil
}

// keepXDPGuard removes the BPF program with the last pod that needs it, and lets the claims follow its gaps. It first
// waits until all devices are known.
func (s *session) keepXDPGuard(ctx context.Context, _ cell.Health) error {
	defer s.xdp.Close()
	if !wait(ctx, s.compared) {
		return nil
	}
	var rows []*tables.DRAAllocation
	needed := func() []kubetypes.UID {
		rows, _ = s.Manager.Executor.Rows()
		return s.spoofing.FilteredPods(rows)
	}
	for concurrency.Sleep(ctx, driftScanInterval) {
		if s.xdp.Sweep(needed) {
			namespaces := map[string]bool{}
			for _, row := range rows {
				namespaces[row.ClaimNamespace] = true
			}
			for namespace := range namespaces {
				s.Manager.PodsChanged(namespace)
			}
		}
	}
	s.xdp.Sweep(needed) // This agent may be the node's last.
	return nil
}

// keepNodePaths lets the node reach its own pods. It first waits until the runtime has listed them, so that a restart
// removes no path.
func (s *session) keepNodePaths(ctx context.Context, _ cell.Health) error {
	if err := (comparedRuntime{s.nri, s.compared}).WaitConnected(ctx); err != nil {
		return err
	}
	paths := nodepath.Keeper{
		Logger: s.log, DB: s.db, Allocations: s.allocations, Events: s.agent.events,
		Sysctls: s.agent.Config.NetSysctlPath,
	}
	paths.Run(ctx)
	return nil
}

// keepAddresses releases addresses that no device has. It first waits until all devices are known, because the claims
// may list devices that the journal has lost.
func (s *session) keepAddresses(ctx context.Context, _ cell.Health) error {
	if !wait(ctx, s.compared) {
		return nil
	}
	return s.keeper.Run(ctx)
}

// manage runs a device manager once the prepared devices are restored, because discovery needs to know them.
func (s *session) manage(ctx context.Context, health cell.Health, r *managerRunner) error {
	_, restored := s.allocations.Initialized(s.db.ReadTxn())
	if wait(ctx, restored) && wait(ctx, s.configured) {
		r.run(ctx, health)
	}
	return nil
}

// wait waits until the channel is closed. It returns false if the context ends first.
func wait(ctx context.Context, closed <-chan struct{}) bool {
	select {
	case <-closed:
		return true
	case <-ctx.Done():
		return false
	}
}
