// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package pod wires the agent's part "pod": what the agent does inside a pod's network namespace, and what it gives to
// the pod's containers. The part "claim" decides when that happens.
package pod

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"

	"github.com/cilium/hive/cell"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/rdmafiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Cell provides the components that the executor calls for a pod.
var Cell = cell.Module("pod", "Configures the interfaces of pods and filters their traffic",
	// A link moves into its pod, gets its addresses and routes, and tells its neighbors.
	cell.Provide(newMover, links.NewAnnouncer),
	// The rules filter and limit its traffic; see rules.go.
	rulesCell,
	// The gate holds containers back until then. They may also get RDMA device files and PTP clocks.
	cell.Provide(gateParams, cdi.NewFiles, func() *HookBlocks { return &HookBlocks{} }, newRDMAFiles, newClocks),
	cell.Invoke(addJobs),
)

// These are subdirectories of the journal's directory.
const (
	// GatesDir holds the files that the gate hook reads.
	GatesDir = "gates"
	// RDMAFilesDir records the RDMA device files of running pods.
	RDMAFilesDir = "rdma"
)

// API is this part's access to the API server.
type API struct {
	Networks podtraffic.NetworkReader
	Policies dynamic.Interface
}

// Reports reach the status of claims. The part "claim" provides them.
type Reports struct {
	// Remark sets a remark on a device's claim, or ends it if the message is empty.
	Remark func(ctx context.Context, row *tables.DRAAllocation, reason, message string) error
	// DropsChanged is told that the claim has to report other dropped packets.
	DropsChanged func(tables.ClaimRef)
}

// HookBlocks is true if a container that waits in the gate hook delays other pods. The NRI plugin sets it.
type HookBlocks struct{ atomic.Bool }

func newMover(log *slog.Logger, config wiring.Config, renames links.RenameStore, cluster *clusterview.View,
) (*links.Mover, error) {
	clusterCIDRs, err := config.ClusterIPSet()
	if err != nil {
		return nil, err
	}
	return links.New(log, links.Config{
		Sysfs: config.SysfsPath, NetSysctls: config.NetSysctlPath, Renames: renames,
		ClusterCIDRs: clusterCIDRs, FoundRanges: cluster.List,
	}), nil
}

func gateParams(log *slog.Logger, config wiring.Config, driver wiring.Driver, blocks *HookBlocks) cdi.Params {
	return cdi.Params{
		Logger: log, Dir: config.CDISpecDir, Driver: driver.Name(),
		Hook: config.GateHookPath, GateDir: filepath.Join(config.JournalDir, GatesDir), HookBlocks: blocks.Load,
	}
}

func newRDMAFiles(log *slog.Logger, config wiring.Config, t wiring.Tables) (*rdmafiles.Holders, devicecell.Examining) {
	holders := &rdmafiles.Holders{
		Logger: log, Dir: filepath.Join(config.JournalDir, RDMAFilesDir), DB: t.DB, Allocations: t.Allocations,
		Mode: rdma.Mode,
	}
	return holders, holders.Examining
}

func newClocks(log *slog.Logger, config wiring.Config) ptp.Clocks {
	return ptp.New(log, config.GateHookPath != "", config.MayRebind())
}

func addJobs(jobs *wiring.Jobs, gate *cdi.Files, announcer *links.Announcer, monitor *drops.Monitor, reports Reports) {
	reportDrops := func(ctx context.Context) { monitor.Run(ctx, reports.DropsChanged) }
	jobs.Add(
		wiring.Job{Name: "container-gate", Needs: phase.Started, Run: wiring.Runs(gate.Run), FailsExternally: true},
		wiring.Job{Name: "announce", Needs: phase.Started, Run: wiring.Runs(announcer.Run)},
		wiring.Job{Name: "drops", Needs: phase.Restored, Run: wiring.Loops(reportDrops)},
	)
}
