// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"context"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/services"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/numa"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// driftScanInterval is how often the agent looks for changes that others made to prepared devices.
const driftScanInterval = 10 * time.Second

// running has the components that have work of their own.
type running struct {
	cell.In

	Logger  *slog.Logger
	Phases  *phase.Tracker
	Tables  wiring.Tables
	Usage   usage.State
	Events  wiring.Events
	Watched Watched
	Cluster *clusterview.View

	Startup     *allocation.Startup
	Manager     *allocation.Manager
	Changes     allocation.Changes
	Writer      *claimstatus.Writer
	Consumers   *consumers.Checker
	Metadata    *metadata.Files
	Addresses   *ipam.BackgroundAllocator
	Services    *services.Keeper
	Networks    *podtraffic.LiveNetworks
	Rules       pod.Rules
	NUMA        *numa.Checker
	Hooks       *nri.Hooks
	Runtime     Runtime
	Kubelet     *dra.Driver
	NetManagers *netmanager.Host
}

// addJobs lists the jobs. They stop in the reverse order, so no call from kubelet or the runtime finds a stopped one.
func addJobs(jobs *wiring.Jobs, r running) {
	jobs.Add([]wiring.Job{
		{Name: "claim-status", Needs: phase.Started, Run: wiring.Runs(r.Writer.Run)},
		{Name: "restore", Needs: phase.Locked, Run: r.Startup.Run},
		{Name: "consumers", Needs: phase.Started, Run: r.followPods, FailsExternally: true},
		{Name: "device-metadata", Needs: phase.Started, Run: wiring.Runs(r.Metadata.Run), FailsExternally: true},
		{Name: "rule-changes", Needs: phase.Started, Run: wiring.Runs(r.followRuleChanges)},
		{Name: "claim-queue", Needs: phase.Started, Run: wiring.Runs(r.Manager.Run)},
		{Name: "claim-steps", Needs: phase.Started, Run: wiring.Loops(r.enableSteps)},
		{Name: "quarantine", Needs: phase.Compared, Run: wiring.Loops(r.followQuarantine)},
		// The claims may list devices that the journal has lost, and those keep their addresses.
		{Name: "addresses", Needs: phase.Compared, Run: wiring.Runs(r.Addresses.Run), FailsExternally: true},
		{Name: "reconnections", Needs: phase.Started, Run: wiring.Loops(r.followReconnections)},
		{Name: "operator-notes", Needs: phase.Compared, Run: wiring.Loops(r.followOperator)},
		{Name: "duplicates", Needs: phase.Compared, Run: wiring.Loops(r.reportDuplicates)},
		{Name: "overlaps", Needs: phase.Compared, Run: wiring.Loops(r.reportOverlaps)},
		{Name: "nri", Needs: phase.Discovered, Run: wiring.Runs(r.connectRuntime)},
		{Name: "connected", Needs: phase.Discovered, Run: wiring.Loops(r.awaitRuntime)},
		{Name: "service-addresses", Needs: phase.Serving, Run: wiring.Loops(r.Services.Run)},
		{Name: "repair-drift", Needs: phase.Restored, Run: wiring.Loops(r.scanForDrift)},
		// Before that phase, nothing could move a prepared device into its pod. Kubelet can unprepare without the API
		// server, so this job does not wait for Serving.
		{Name: "kubelet", Needs: phase.Connected, Run: wiring.Runs(r.serveKubelet), FailsExternally: true},
	}...)
}

func (r *running) followPods(ctx context.Context, health cell.Health) error {
	return r.Consumers.Follow(ctx, health, r.Logger)
}

func (r *running) followRuleChanges(ctx context.Context) error {
	return r.Manager.Follow(ctx, r.Changes)
}

func (r *running) enableSteps(ctx context.Context) { r.Manager.FollowPhases(ctx, r.Phases) }

func (r *running) followQuarantine(ctx context.Context) {
	r.Manager.FollowQuarantine(ctx, r.Usage.Quarantine, r.Events.WarnNode)
}

// followReconnections has the node's Addresses and claim statuses repaired, because etcd may have been restored.
func (r *running) followReconnections(ctx context.Context) {
	r.Watched.Reconnected.OnChange(ctx, func() {
		r.Logger.Info("The connection to the API server is back; comparing its records with the node")
		r.Addresses.Recheck()
		r.Writer.Recheck()
	})
}

// followOperator passes on what the operator writes in the annotations of the NodeConfig.
func (r *running) followOperator(ctx context.Context) {
	concurrency.Follow(ctx, r.Watched.Annotations, func(annotations map[string]string) {
		r.Addresses.FollowOperator(annotations)
		r.Networks.Follow(annotations)
	})
}

func (r *running) reportDuplicates(ctx context.Context) {
	concurrency.Follow(ctx, r.Addresses.Duplicates, func(duplicates ipam.Duplicates) {
		r.Writer.SetDuplicates(duplicates.Describe)
	})
}

func (r *running) reportOverlaps(ctx context.Context) {
	concurrency.Follow(ctx, r.Cluster.Watch, func(*clusterranges.List) { r.Writer.Refresh() })
}

func (r *running) connectRuntime(ctx context.Context) error {
	r.Rules.Load(r.Tables.Rows())
	return r.Runtime.Run(ctx)
}

// awaitRuntime completes the phase Connected.
func (r *running) awaitRuntime(ctx context.Context) {
	if err := r.Runtime.WaitConnected(ctx); err == nil {
		r.Phases.Complete(phase.Connected)
	}
	<-ctx.Done()
}

// scanForDrift periodically compares the prepared devices with the kernel.
func (r *running) scanForDrift(ctx context.Context) {
	concurrency.Repeat(ctx, driftScanInterval, func() {
		r.Manager.ScanForDrift(ctx)
		r.Consumers.Review(r.Hooks.Running())
		r.NUMA.Review(ctx)
	})
}

func (r *running) serveKubelet(ctx context.Context) error {
	r.NetManagers.AwaitLinkRules(ctx) // This happens once after a boot, so that no Prepare has to wait.
	return r.Kubelet.Run(ctx)
}
