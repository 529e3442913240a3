// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"context"
	"os"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/rdmafiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// HostNetNS is the result of [executor.HostNetNS].
type HostNetNS os.FileInfo

// onHost has the components through which the executor reaches the kernel.
type onHost struct {
	cell.In

	Mover     *links.Mover
	Announcer *links.Announcer
	Survey    *drift.Survey
	Managers  devicecell.Managers
	Owners    ownership.NICs
	NetNS     HostNetNS
}

func newHost(s shared, h onHost, pods *consumers.Checker, clocks ptp.Clocks) *executor.Host {
	checkers := map[types.DeviceManagerType]executor.DriftChecker{}
	for _, m := range h.Managers {
		checkers[m.Type()] = m
	}
	whyRebind := func(ctx context.Context, row *tables.DRAAllocation) string {
		if clocks.MayChange(row.Config) { // The agent may not open the clock, so only the driver can reset it.
			return "its pod could change its PTP clock"
		}
		return pods.Administered(ctx, row)
	}
	return executor.NewHost(executor.HostParams{
		Mover: h.Mover, Announcer: h.Announcer, Survey: h.Survey, Checkers: checkers, Owners: h.Owners,
		HostNetNS: h.NetNS, RebindReason: s.Config.RebindReason(whyRebind),
		LeaveVLAN: s.Kinds.LeaveVLAN, MayStack: pods.MayStack(),
	})
}

// executing has the components that the executor calls.
type executing struct {
	cell.In

	Host        *executor.Host
	Journal     *journal.Journal
	Writer      *claimstatus.Writer
	Addresses   *ipam.BackgroundAllocator
	Steps       []executor.AddressStep
	DHCP        dhcp.Servers
	Probes      dad.Probes
	Rules       pod.Rules
	Drops       *drops.Monitor
	Gate        *cdi.Files
	HookBlocks  *pod.HookBlocks
	Metadata    *metadata.Files
	RDMAFiles   *rdmafiles.Holders
	Clocks      ptp.Clocks
	Consumers   *consumers.Checker
	Annotations consumers.Annotations
}

func executorDependencies(s shared, e executing) executor.Dependencies {
	pods := e.Consumers
	mayChangeMAC := func(ctx context.Context, row *tables.DRAAllocation) bool {
		_, err := e.Annotations.Read(ctx, row) // It fetches a pod that the watch has not delivered yet.
		cause, _ := pods.MaySpoof(row.PodUID)
		return err == nil && cause != ""
	}
	tune := func(row *tables.DRAAllocation) ([]tuning.Deviation, error) {
		return e.Host.Tune(row.PreparedDevice, row.Config)
	}
	return executor.Dependencies{
		Links: e.Host, Devices: e.Host, Interfaces: e.Host, Tune: tune, Clock: executor.SystemClock{},
		Journal: e.Journal, Status: e.Writer, Claims: e.Writer, Events: s.Events,

		Addresses: e.Addresses, AddressSteps: e.Steps, Leases: dhcp.Step{Servers: e.DHCP},
		Prober: dad.Reporter{Logger: s.Logger, Probes: e.Probes, Events: s.Events},
		Rules:  e.Rules.InOrder(), Drops: e.Drops,

		Gate: e.Gate, EarlyGate: e.Gate, Metadata: e.Metadata, RDMAFiles: e.RDMAFiles, FindPTPClock: e.Clocks.Find,
		HookGivesUp:     func() bool { return s.Config.GateHookPath == "" || e.HookBlocks.Load() },
		RefusedHandlers: executor.Handlers(s.Config.RefusedRuntimeHandlers),

		Restarts: pods.Restarts, VM: consumers.VMs{Checker: pods}.Of, MayChangeMAC: mayChangeMAC,
		Administers: pods.Administers, WasUnprivileged: pods.WasUnprivileged,
	}
}

func newExecutor(s shared, dependencies executor.Dependencies, metrics *executor.Metrics) *executor.Executor {
	return executor.New(s.Logger, s.Tables.DB, s.Tables.Allocations, dependencies, metrics)
}
