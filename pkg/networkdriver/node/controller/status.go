// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/version"
)

// report updates the node config's status. It adds the channels that signal the next change to the watch set.
func (c *Controller) report(watch *statedb.WatchSet, health cell.Health) {
	v := nodestatus.View{}
	if c.session != nil {
		v = c.view(watch)
	}
	failures, failuresChanged := c.Supervisor.Failures()
	watch.Add(failuresChanged)
	for _, f := range failures {
		v.AddFailedJob(f.Name, f.Err)
	}
	for _, p := range []*nodestatus.Problem{c.tooOld, c.invalid, c.unusableCRD} {
		if p != nil {
			v.NotReady = append([]nodestatus.Problem{*p}, v.NotReady...)
		}
	}
	if c.waiting != nil && c.session == nil {
		v.NotReady = append(v.NotReady, *c.waiting)
	}
	for _, p := range []*nodestatus.Problem{c.restart, c.last} {
		if p != nil {
			v.Degraded = append(v.Degraded, *p)
		}
	}
	// A tenant's volume can be the mount, so this does not make the node Degraded.
	foreignMounts, mountsChanged := c.ForeignMounts.Problem.Get()
	watch.Add(mountsChanged)
	if foreignMounts != "" {
		v.Notices = append(v.Notices, nodestatus.Problem{Reason: nodestatus.ReasonForeignMount, Message: foreignMounts})
	}
	outside, outsideChanged := c.OutsideClusterCIDRs.Get()
	ranges, rangesChanged := c.Cluster.Watch()
	watch.Add(outsideChanged)
	if outside != "" && ranges == nil { // The operator's ranges include the API servers.
		watch.Add(rangesChanged)
		v.Notices = append(v.Notices, nodestatus.Problem{Reason: serving.ReasonOutsideClusterCIDRs, Message: outside})
	}
	switch {
	case len(v.NotReady) > 0:
		health.Degraded(v.NotReady[0].Reason, errors.New(v.NotReady[0].Message))
		c.notReady.Store(&v.NotReady[0])
	case c.session == nil:
		// A node without a configuration has nothing to serve. That is not a failure of the agent.
		health.OK("Waiting for a CiliumNetworkDriverNodeConfig named " + c.NodeName)
		c.notReady.Store(nil)
	default:
		health.OK("Serving")
		c.notReady.Store(nil)
	}
	if c.active != nil {
		configs := c.active.merged.Spec.Pools
		for _, p := range configs {
			v.Pools = append(v.Pools, p.PoolName)
		}
		devices, devicesChanged := c.Devices.AllWatch(c.DB.ReadTxn())
		watch.Add(devicesChanged)
		faults, faultsChanged := c.Faults.AllWatch(c.DB.ReadTxn())
		watch.Add(faultsChanged)
		rows := statedb.Collect(devices)
		v.ExplainPools(configs, rows)
		v.AddRefusedRDMA(configs, rows, c.AllowSharedRDMA)
		v.AddNetRawOnNodeNIC(configs, rows)
		v.AddUnhealthyPools(configs, rows, statedb.Collect(faults))
		v.AddWishes(c.active.merged, rows)
	}
	c.lastView.Store(new(v))
	c.NodeMetrics.CountDevices(v.Allocations, v.PoolStatus())
	if c.config == nil {
		nodestatus.ExportState(c.NodeMetrics, c.session == nil && len(v.NotReady) == 0, nil)
		return
	}
	v.Generation = c.config.Generation
	v.KeepPFs(c.config.Status.Pools)
	v.KeepWishes(c.config.Status.Wishes)
	status := v.Status()
	nodestatus.ExportState(c.NodeMetrics, false, status.Conditions)
	if c.session != nil {
		duplicates, changed := c.session.IPAM.Duplicates()
		watch.Add(changed)
		digest, unowned := duplicates.Summarize(v.Allocations)
		status.AddressDigest = digest.String()
		status.DuplicateAddresses = unowned
	}
	routing, subnetsChanged := c.Cluster.Status(v.Allocations)
	watch.Add(subnetsChanged)
	status.Routing = routing
	watch.Add(c.interfaces.AddTo(&status, c.Logger, c.SysfsPath))
	c.Statuses.Update(c.config, status)
}

// view collects the session's state for the node config's status. It adds the channels that signal a change to the
// watch set.
func (c *Controller) view(watch *statedb.WatchSet) nodestatus.View {
	// This comes before the transaction, so that the reports are at least as new.
	var pending []types.DeviceManagerType
	for _, manager := range c.session.Managers {
		isPending, changed := manager.IsPending()
		watch.Add(changed)
		if isPending {
			pending = append(pending, manager.Type)
		}
	}
	txn := c.DB.ReadTxn()
	allocations, allocationsChanged := c.Allocations.AllWatch(txn)
	reports, reportsChanged := c.Reports.AllWatch(txn)
	reasons, journalChanged := c.Quarantine()
	restored := c.Phases.Has(phase.Restored)
	restoredChanged := c.Phases.Reached(phase.Restored)
	discovered, discoveredChanged := c.Devices.Initialized(txn)
	runtime, runtimeChanged := c.session.NRI.Status()
	kubelet, kubeletChanged := c.session.Kubelet.State()
	gate, gateChanged := c.session.Gate.State()

	v := nodestatus.View{
		DriverName:  c.session.Driver.Name(),
		Gate:        gate,
		NoMetadata:  c.session.Metadata.Disabled(),
		Allocations: statedb.Collect(allocations),
		Reports:     statedb.Collect(reports),
		Features: map[string]bool{
			v2alpha1.FeatureNRI: runtime.Connected, v2alpha1.FeatureCDI: gate.Resolved,
			v2alpha1.FeatureConsumableCapacity: kubelet.Features.Sharing, v2alpha1.FeatureDeviceTaints: kubelet.Features.Taints,
		},
	}
	var err error
	v.RDMAMode, err = rdma.Mode()
	if err != nil {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonRDMA, Message: err.Error()})
	}
	otherAgent, otherAgentChanged := c.Lock.Problem.Get()
	if restored && otherAgent != "" {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonOtherAgent, Message: otherAgent})
	}
	journalOnly, journalOnlyChanged := c.session.Startup.JournalOnly.Get()
	if journalOnly != "" {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonLastConfig, Message: journalOnly})
	}
	switch {
	case !restored:
		v.NotReady = append(v.NotReady, nodestatus.Problem{Reason: nodestatus.ReasonRestoring, Message: cmp.Or(otherAgent, "reading the claims of the node's pods")})
	case !discovered:
		v.NotReady = append(v.NotReady, nodestatus.Problem{Reason: nodestatus.ReasonDiscovering,
			Message: problem.Sprintf("waiting for the first inventory of the device managers %s",
				strings.Join(c.Devices.PendingInitializers(txn), ", ")).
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
	unwritable, unwritableChanged := c.session.Journal.Unwritable.Get()
	watch.Add(unwritableChanged)
	if unwritable != "" {
		v.NotReady = append(v.NotReady,
			nodestatus.Problem{Reason: nodestatus.ReasonJournalUnwritable, Message: unwritable})
	}
	c.NodeMetrics.JournalUnwritable.Set(map[bool]float64{true: 1}[unwritable != ""])
	v.AddSpoofing()
	managed, managedChanged := c.NetManagers.Problems()
	watch.Add(managedChanged)
	v.Add(managed)
	lacking, lackingChanged := c.session.Rules.Problems()
	watch.Add(lackingChanged)
	v.Add(lacking)
	untuned, untunedChanged := c.session.Leftovers.Problems()
	watch.Add(untunedChanged)
	v.Add(untuned)

	for _, device := range slices.Sorted(maps.Keys(reasons)) {
		v.Degraded = append(v.Degraded, nodestatus.Problem{Reason: nodestatus.ReasonQuarantined, Message: fmt.Sprintf("device %s: %s", device, reasons[device])})
	}
	c.NodeMetrics.Quarantined.Set(float64(len(reasons)))

	var silentChanged <-chan struct{}
	v.WithoutCounters, silentChanged = c.Silent.Get()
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

// ReportIdle reports another agent everywhere but in the NodeConfig, whose status belongs to that agent.
func (c *Controller) ReportIdle(health cell.Health, message string) {
	if c.Phases.Has(phase.Alone) {
		return
	}
	health.Degraded("Waiting for another agent to exit", errors.New(message))
	c.notReady.Store(&nodestatus.Problem{Reason: nodestatus.ReasonRestoring, Message: message})
	c.Events.WarnNode(nodestatus.ReasonOtherAgent, message)
}

// CheckDevice implements [checkreport.Agent].
func (c *Controller) CheckDevice(ctx context.Context, r checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
	tester := c.Tester.Load()
	if tester == nil {
		return checkreport.DeviceReport{},
			errors.New("the agent manages no devices yet; the check without --device shows why")
	}
	return tester.Test(ctx, r)
}

// CheckNode implements [checkreport.Agent].
func (c *Controller) CheckNode() checkreport.Report {
	sharedRDMA := c.AllowSharedRDMA || slices.ContainsFunc(c.Pools.Get(),
		func(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool { return pool.AllowSharedRDMA })
	r := nodecheck.Host{Sysfs: c.SysfsPath, Kernel: nodecheck.RunningKernel{}, SharedRDMA: sharedRDMA}.Check()
	r.Version = version.String()
	v := c.lastView.Load()
	if v == nil {
		v = &nodestatus.View{NotReady: []nodestatus.Problem{*c.notReady.Load()}}
	}
	c.addRuntime(&r, v)
	for _, p := range v.NotReady {
		r.Add(checkreport.Error, p.Reason, p.Message)
	}
	if conditions := v.Status().Conditions; meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionDegraded) {
		degraded := meta.FindStatusCondition(conditions, v2alpha1.ConditionDegraded)
		r.Add(checkreport.Error, degraded.Reason, degraded.Message)
	}
	if message, _ := c.ForeignMounts.Problem.Get(); message != "" {
		r.Add(checkreport.Warning, nodestatus.ReasonForeignMount, message)
	}
	if len(v.NotReady) == 0 && len(v.Advertised) == 0 {
		r.Add(checkreport.Warning, "pools", fmt.Sprintf("the node publishes no devices: create a NodeConfig named %s or "+
			"a ClusterConfig, with a pool whose filter matches them", c.NodeName))
	}
	for _, report := range v.Reports {
		// The manager of physical NICs skips the node's own NICs, which is expected.
		if report.Manager == types.DeviceManagerTypeSRIOV && len(report.Skipped) > 0 {
			first := report.Skipped[0]
			r.Add(checkreport.Warning, nodestatus.SomeOf(first.Device, len(report.Skipped)), "not published: "+first.Reason)
		}
	}
	c.addHealth(&r)
	return r
}

// addRuntime adds the state of NRI and CDI.
func (c *Controller) addRuntime(r *checkreport.Report, v *nodestatus.View) {
	switch _, err := os.Stat(c.NRISocketPath); {
	case v.Features[v2alpha1.FeatureNRI]:
		r.NRI = "connected"
	case v.DriverName != "": // the view already contains the reason
		r.NRI = "not connected"
	case err == nil:
		r.NRI = "socket found; the agent connects once the node has a NodeConfig"
	default:
		r.NRI = "no socket"
		r.Add(checkreport.Error, "NRI", problem.Sprintf("%v", err).
			Fix("enable NRI in the container runtime, or set --nri-socket-path"))
	}
	switch {
	case v.Gate.Problem != nil:
		r.CDI = "failed"
	case v.Gate.Resolved:
		r.CDI = "works"
	default:
		r.CDI = "unknown until a container with a claim starts"
	}
}

// addHealth adds one finding for each distinct health condition, because a PF's condition applies to all of its VFs.
func (c *Controller) addHealth(r *checkreport.Report) {
	devices := map[string][]string{}
	for row := range c.Faults.All(c.DB.ReadTxn()) {
		devices[row.Message()] = append(devices[row.Message()], row.Device)
	}
	for _, message := range slices.Sorted(maps.Keys(devices)) {
		r.Add(checkreport.Warning, nodestatus.SomeOf(devices[message][0], len(devices[message])), message)
	}
}
