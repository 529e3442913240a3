// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// driftScanInterval is how often the agent looks for changes that others made to prepared devices.
const driftScanInterval = 10 * time.Second

const restoreJob = "restore"

// sessionJob is a job of a session. The supervisor restarts it if it exits early.
type sessionJob struct {
	name string
	// needs is the phase in which the job starts. It is Started or a later one.
	needs phase.Phase
	// run runs the job until the context ends.
	run      func(*session, context.Context, cell.Health) error
	failures origin
}

// origin is where the failures of a job have their causes. Restarting the agent helps only with internal ones.
type origin int

const (
	internal origin = iota
	external
)

// sessionJobs lists the jobs of a session. They stop in the reverse order.
func sessionJobs(kinds []device.Kind) []sessionJob {
	return slices.Concat([]sessionJob{
		{"inventory", phase.Started, (*session).runInventory, internal},
		{"claim-status", phase.Started, (*session).writeClaims, internal},
		{restoreJob, phase.Locked, (*session).restore, internal},
		{"consumers", phase.Started, (*session).followPods, external},
		{"last-config", phase.Restored, (*session).keepConfig, external},
		{"container-gate", phase.Started, (*session).keepGates, external},
		{"device-metadata", phase.Started, (*session).keepMetadata, external},
		{"footprint", phase.Restored, (*session).keepFootprint, internal},
		{"rule-changes", phase.Started, (*session).followRuleChanges, internal},
		{"claim-queue", phase.Started, (*session).runClaimQueue, internal},
		{"claim-steps", phase.Started, (*session).enableSteps, internal},
		{"quarantine", phase.Compared, (*session).followQuarantine, internal},
		// The claims may list devices that the journal has lost, and those keep their addresses.
		{"addresses", phase.Compared, (*session).keepAddresses, external},
		{"reconnections", phase.Started, (*session).followReconnections, internal},
		{"operator-notes", phase.Compared, (*session).followOperator, internal},
		{"limits", phase.Started, (*session).recheckBandwidth, internal},
		{"tuning", phase.Started, (*session).reviewTuning, internal},
		{"duplicates", phase.Compared, (*session).reportDuplicates, internal},
		{"overlaps", phase.Compared, (*session).reportOverlaps, internal},
		{"announce", phase.Started, (*session).announce, internal},
	}, managerJobs(kinds), []sessionJob{
		{"discovered", phase.Configured, (*session).awaitDevices, internal},
		{"health", phase.Started, (*session).checkHealth, internal},
		{"nri", phase.Discovered, (*session).connectRuntime, internal},
		{"connected", phase.Discovered, (*session).awaitRuntime, internal},
		{"repair-drift", phase.Restored, (*session).scanForDrift, internal},
		{"drops", phase.Restored, (*session).reportDrops, internal},
		{"device-check", phase.Compared, (*session).serveChecks, internal},
		// Before that phase, nothing could move a prepared device into its pod. Kubelet can unprepare without the API
		// server, so this job does not wait for Serving.
		{"kubelet", phase.Connected, (*session).serveKubelet, external},
	})
}

// managerJobs returns one job for each device manager.
func managerJobs(kinds []device.Kind) (jobs []sessionJob) {
	for i, kind := range kinds {
		run := func(s *session, ctx context.Context, health cell.Health) error {
			s.Managers[i].Run(ctx, health)
			return nil
		}
		jobs = append(jobs, sessionJob{discovery.JobName(kind.Type), phase.Configured, run, external})
	}
	return jobs
}

func (s *session) runInventory(ctx context.Context, _ cell.Health) error { return s.Inventory.Run(ctx) }
func (s *session) writeClaims(ctx context.Context, _ cell.Health) error  { return s.writer.Run(ctx) }
func (s *session) restore(ctx context.Context, h cell.Health) error      { return s.Startup.Run(ctx, h) }
func (s *session) followPods(ctx context.Context, h cell.Health) error {
	return s.Consumers.Follow(ctx, h, s.log)
}
func (s *session) keepConfig(ctx context.Context, h cell.Health) error {
	return s.agent.KeepConfig(ctx, h)
}
func (s *session) keepGates(ctx context.Context, _ cell.Health) error     { return s.Gate.Run(ctx) }
func (s *session) keepMetadata(ctx context.Context, _ cell.Health) error  { return s.Metadata.Run(ctx) }
func (s *session) keepAddresses(ctx context.Context, _ cell.Health) error { return s.IPAM.Run(ctx) }
func (s *session) announce(ctx context.Context, _ cell.Health) error      { return s.announcer.Run(ctx) }
func (s *session) checkHealth(ctx context.Context, _ cell.Health) error   { return s.health.Run(ctx) }

func (s *session) followRuleChanges(ctx context.Context, _ cell.Health) error {
	return s.manager.Follow(ctx, s.changes)
}

// runClaimQueue runs the background steps. It is the last job to stop that needs the watches of network policies.
func (s *session) runClaimQueue(ctx context.Context, _ cell.Health) error {
	s.enforcer.Start()
	defer s.enforcer.Close()
	return s.manager.Run(ctx)
}

func (s *session) enableSteps(ctx context.Context, _ cell.Health) error {
	s.manager.FollowPhases(ctx, s.agent.Phases)
	return nil
}

func (s *session) followQuarantine(ctx context.Context, _ cell.Health) error {
	s.manager.FollowQuarantine(ctx, s.Quarantine, s.agent.Events.WarnNode)
	return nil
}

// followReconnections has the node's Addresses and claim statuses repaired, because etcd may have been restored.
func (s *session) followReconnections(ctx context.Context, _ cell.Health) error {
	s.agent.Node.Reconnected.OnChange(ctx, func() {
		s.log.Info("The connection to the API server is back; comparing its records with the node")
		s.IPAM.Recheck()
		s.writer.Recheck()
	})
	return nil
}

// followOperator passes on what the operator writes in the annotations of the NodeConfig.
func (s *session) followOperator(ctx context.Context, _ cell.Health) error {
	concurrency.Follow(ctx, s.agent.annotations.Get, func(annotations map[string]string) {
		s.IPAM.FollowOperator(annotations)
		s.live.Follow(annotations)
	})
	return nil
}

func (s *session) recheckBandwidth(ctx context.Context, _ cell.Health) error {
	s.Bandwidth.Run(ctx)
	return nil
}

func (s *session) reviewTuning(ctx context.Context, _ cell.Health) error {
	s.Leftovers.Run(ctx)
	return nil
}

func (s *session) reportDuplicates(ctx context.Context, _ cell.Health) error {
	concurrency.Follow(ctx, s.IPAM.Duplicates, func(duplicates ipam.Duplicates) {
		s.writer.SetDuplicates(duplicates.Describe)
	})
	return nil
}

func (s *session) reportOverlaps(ctx context.Context, _ cell.Health) error {
	concurrency.Follow(ctx, s.agent.Cluster.Watch, func(*clusterranges.List) { s.writer.Refresh() })
	return nil
}

// awaitDevices completes the phase Discovered.
func (s *session) awaitDevices(ctx context.Context, _ cell.Health) error {
	_, discovered := s.Devices.Initialized(s.DB.ReadTxn())
	if concurrency.Wait(ctx, discovered) {
		s.agent.Phases.Complete(phase.Discovered)
	}
	<-ctx.Done()
	return nil
}

func (s *session) connectRuntime(ctx context.Context, _ cell.Health) error {
	rows, _ := s.manager.Executor.Rows()
	s.spoofing.Prepare(rows) // The runtime would wait for this in its first request.
	return s.NRI.Run(ctx)
}

// awaitRuntime completes the phase Connected.
func (s *session) awaitRuntime(ctx context.Context, _ cell.Health) error {
	if err := s.NRI.WaitConnected(ctx); err == nil {
		s.agent.Phases.Complete(phase.Connected)
	}
	<-ctx.Done()
	return nil
}

// scanForDrift periodically compares the prepared devices with the kernel.
func (s *session) scanForDrift(ctx context.Context, _ cell.Health) error {
	concurrency.Repeat(ctx, driftScanInterval, func() {
		s.manager.ScanForDrift(ctx)
		rows, _ := s.manager.Executor.Rows()
		s.enforcer.Scan(rows)
		s.Consumers.Review(s.hooks.Running())
		s.numa.Review(ctx)
	})
	return nil
}

func (s *session) reportDrops(ctx context.Context, _ cell.Health) error {
	s.drops.Run(ctx, s.writer.DropsChanged)
	return nil
}

func (s *session) keepFootprint(ctx context.Context, _ cell.Health) error {
	s.footprint.Run(ctx)
	return nil
}

// serveChecks runs device checks, which must know which devices are free.
func (s *session) serveChecks(ctx context.Context, _ cell.Health) error {
	tester := devicecheck.New(devicecheck.Params{
		Logger: s.log, DB: s.DB, Devices: s.Devices, Faults: s.agent.Faults, Managers: s.manager.Restorer.Managers,
		Admission: s.manager.Admission, Executor: s.manager.Executor, Journal: s.Journal, HostIndex: s.mover.HostIndex,
		OpenNode: func() (devicecheck.OpenedNode, error) {
			return conformance.NewHost(s.log, s.agent.Config.SysfsPath, s.mover)
		},
		Unpublish: s.checked.Set, NoRebind: s.agent.Config.RenewInterfaces == renewNever,
	})
	s.Tester.Store(tester)
	return tester.Run(ctx)
}

func (s *session) serveKubelet(ctx context.Context, _ cell.Health) error {
	s.agent.NetManagers.AwaitLinkRules(ctx) // This happens once after a boot, so that no Prepare has to wait.
	return s.Kubelet.Run(ctx)
}

// comparedRuntime reports the container runtime as connected only once the restored devices have been compared with the
// claims. No claim may be prepared before that.
type comparedRuntime struct {
	dra.Runtime
	phases *phase.Tracker
}

// WaitConnected implements [dra.Runtime].
func (r comparedRuntime) WaitConnected(ctx context.Context) error {
	if !r.phases.Wait(ctx, phase.Compared) {
		return fmt.Errorf("the API server has not answered since the agent was started, "+
			"so the claims' devices are unknown: %w", ctx.Err())
	}
	return r.Runtime.WaitConnected(ctx)
}
