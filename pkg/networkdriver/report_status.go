// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/problem"
)

// report updates the node config's status. It adds the channels that signal the next change to the watch set.
func (a *agent) report(watch *statedb.WatchSet, health cell.Health) {
	v := nodestatus.View{}
	if a.session != nil {
		v = a.view(watch)
	}
	failures, failuresChanged := a.supervisor.state()
	watch.Add(failuresChanged)
	for _, f := range failures {
		v.AddFailedJob(f.name, f.err)
	}
	for _, p := range []*nodestatus.Problem{a.tooOld, a.invalid, a.foreign} {
		if p != nil {
			v.NotReady = append([]nodestatus.Problem{*p}, v.NotReady...)
		}
	}
	if a.waiting != nil && a.session == nil {
		v.NotReady = append(v.NotReady, *a.waiting)
	}
	for _, p := range []*nodestatus.Problem{a.restart, a.last, a.outdated} {
		if p != nil {
			v.Degraded = append(v.Degraded, *p)
		}
	}
	// A tenant's volume can be the mount, so this does not make the node Degraded.
	foreignMounts, mountsChanged := a.foreignMounts.Get()
	watch.Add(mountsChanged)
	if foreignMounts != "" {
		v.Notices = append(v.Notices, nodestatus.Problem{Reason: nodestatus.ReasonForeignMount, Message: foreignMounts})
	}
	switch {
	case len(v.NotReady) > 0:
		health.Degraded(v.NotReady[0].Reason, errors.New(v.NotReady[0].Message))
		a.notReady.Store(&v.NotReady[0])
	case a.session == nil:
		// A node without a configuration has nothing to serve. That is not a failure of the agent.
		health.OK("Waiting for a CiliumNetworkDriverNodeConfig named " + a.Config.NodeName)
		a.notReady.Store(nil)
	default:
		health.OK("Serving")
		a.notReady.Store(nil)
	}
	if a.active != nil {
		configs := a.active.merged.Spec.Pools
		for _, p := range configs {
			v.Pools = append(v.Pools, p.PoolName)
		}
		devices, devicesChanged := a.Devices.AllWatch(a.DB.ReadTxn())
		watch.Add(devicesChanged)
		faults, faultsChanged := a.Faults.AllWatch(a.DB.ReadTxn())
		watch.Add(faultsChanged)
		rows := statedb.Collect(devices)
		v.ExplainPools(configs, rows)
		v.AddRefusedRDMA(configs, rows, a.Config.AllowSharedRDMA)
		v.AddNetRawOnNodeNIC(configs, rows)
		v.AddUnhealthyPools(configs, rows, statedb.Collect(faults))
		v.AddWishes(a.active.merged, rows)
	}
	a.checks.view.Store(new(v))
	a.metrics.node.CountDevices(v.Allocations, v.PoolStatus())
	if a.config == nil {
		nodestatus.ExportState(a.metrics.node, a.session == nil && len(v.NotReady) == 0, nil)
		return
	}
	v.Generation = a.config.Generation
	v.KeepPFs(a.config.Status.Pools)
	v.KeepWishes(a.config.Status.Wishes)
	status := v.Status()
	nodestatus.ExportState(a.metrics.node, false, status.Conditions)
	if a.session != nil {
		duplicates, changed := a.session.keeper.Keeper.Duplicates()
		watch.Add(changed)
		digest, unowned := duplicates.Summarize(v.Allocations)
		status.AddressDigest, status.DuplicateAddresses = digest.String(), unowned
	}
	a.statuses.Update(a.config, status)
}

// view collects the session's state for the node config's status. It adds the channels that signal a change to the
// watch set.
func (a *agent) view(watch *statedb.WatchSet) nodestatus.View {
	// This comes before the transaction, so that the reports are at least as new.
	var pending []types.DeviceManagerType
	for _, manager := range a.session.managers {
		isPending, changed := manager.isPending()
		watch.Add(changed)
		if isPending {
			pending = append(pending, manager.Type)
		}
	}
	txn := a.DB.ReadTxn()
	allocations, allocationsChanged := a.Allocations.AllWatch(txn)
	reports, reportsChanged := a.Reports.AllWatch(txn)
	journaled, journalChanged := a.Journal.AllWatch(txn)
	restored, restoredChanged := a.Allocations.Initialized(txn)
	discovered, discoveredChanged := a.Devices.Initialized(txn)
	runtime, runtimeChanged := a.session.nri.Status()
	kubelet, kubeletChanged := a.session.kubelet.State()
	gate, gateChanged := a.session.gate.State()

	v := nodestatus.View{
		DriverName:  a.session.spec.DriverName,
		Gate:        gate,
		NoMetadata:  a.session.metadata.Disabled(),
		Allocations: statedb.Collect(allocations),
		Reports:     statedb.Collect(reports),
		Features: map[string]bool{
			v2alpha1.FeatureNRI: runtime.Connected, v2alpha1.FeatureCDI: gate.Resolved,
			v2alpha1.FeatureConsumableCapacity: kubelet.Features.Sharing, v2alpha1.FeatureDeviceTaints: kubelet.Features.Taints,
		},
	}
	var err error
	if v.RDMAMode, err = rdma.Mode(); err != nil {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonRDMA, Message: err.Error()})
	}
	otherAgent, otherAgentChanged := a.lock.problem.Get()
	if restored && otherAgent != "" {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonOtherAgent, Message: otherAgent})
	}
	journalOnly, journalOnlyChanged := a.session.journalOnly.Get()
	if journalOnly != "" {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonLastConfig, Message: journalOnly})
	}
	switch {
	case !restored:
		v.NotReady = append(v.NotReady, nodestatus.Problem{Reason: nodestatus.ReasonRestoring, Message: cmp.Or(otherAgent, "reading the claims of the node's pods")})
	case !discovered:
		v.NotReady = append(v.NotReady, nodestatus.Problem{Reason: nodestatus.ReasonDiscovering,
			Message: problem.Sprintf("waiting for the first inventory of the device managers %s",
				strings.Join(a.Devices.PendingInitializers(txn), ", ")).
				Fix("see the agent's log for the cause")})
	default:
		for _, manager := range pending {
			v.AddPendingManager(manager)
		}
	}
	if !runtime.Connected {
		v.NotReady = append(v.NotReady, nodestatus.Problem{Reason: nodestatus.ReasonWaitingForNRI, Message: runtime.Reason})
	}
	v.AddKubelet(kubelet)
	v.AddSpoofing()
	managed, managedChanged := a.NetManagers.Problems()
	watch.Add(managedChanged)
	v.Add(managed)
	unlimited, unlimitedChanged := a.session.limits.Problems()
	watch.Add(unlimitedChanged)
	v.Add(unlimited)

	reasons := quarantined(journaled)
	for _, device := range slices.Sorted(maps.Keys(reasons)) {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonQuarantined, Message: fmt.Sprintf("device %s: %s", device, reasons[device])})
	}
	a.metrics.node.Quarantined.Set(float64(len(reasons)))

	var silentChanged <-chan struct{}
	v.WithoutCounters, silentChanged = a.silent.Get()
	watch.Add(silentChanged)
	watch.Add(otherAgentChanged, journalOnlyChanged, journalChanged)
	watch.Add(allocationsChanged, reportsChanged, runtimeChanged, kubeletChanged, gateChanged)
	if !restored {
		watch.Add(restoredChanged)
	}
	if !discovered {
		watch.Add(discoveredChanged)
	}
	return v
}
