// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/cilium/hive/cell"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkState is what the agent keeps for "cilium-dbg networkdriver check". The zero value is ready to use.
type checkState struct {
	// view is the input of the latest status.
	view atomic.Pointer[nodestatus.View]
	// tester is nil until the prepared devices are known.
	tester atomic.Pointer[devicecheck.Tester]
	// devices lists the devices that are being checked.
	devices concurrency.Watchable[[]string]
}

// serveChecks runs device checks. It first waits until the agent has the node's lock and knows which devices are free.
func (s *session) serveChecks(ctx context.Context, _ cell.Health) error {
	if !wait(ctx, s.compared) {
		return nil
	}
	tester := devicecheck.New(devicecheck.Params{
		Logger: s.log, DB: s.db, Devices: s.devices, Faults: s.agent.Faults, Managers: s.Restorer.Managers,
		Admission: s.Manager.Admission, Executor: s.Manager.Executor, Journal: s.journal, HostIndex: s.mover.HostIndex,
		OpenNode:  func() (devicecheck.Node, error) { return conformance.NewHost(s.log, s.agent.Config.SysfsPath, s.mover) },
		Unpublish: s.agent.checks.devices.Set, NoRebind: s.agent.Config.RenewInterfaces == rebindNever,
	})
	s.agent.checks.tester.Store(tester)
	return tester.Run(ctx)
}

// withoutChecked moves the named devices to the snapshot's skipped devices. It drops the scan's findings for those
// devices, because the check itself moves their interfaces and unbinds their drivers.
func withoutChecked(s types.Snapshot, names []string) types.Snapshot {
	for _, name := range names {
		before := len(s.Devices) + len(s.Skipped)
		s.Devices = slices.DeleteFunc(slices.Clone(s.Devices), func(d types.Device) bool { return d.IfName() == name })
		s.Skipped = slices.DeleteFunc(slices.Clone(s.Skipped), func(d types.Skipped) bool { return d.Device == name })
		if len(s.Devices)+len(s.Skipped) < before {
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Reason: "a device check is testing it"})
		}
	}
	return s
}

// CheckDevice implements [nodecheck.Agent].
func (a *agent) CheckDevice(ctx context.Context, r nodecheck.DeviceRequest) (nodecheck.DeviceReport, error) {
	tester := a.checks.tester.Load()
	if tester == nil {
		return nodecheck.DeviceReport{},
			errors.New("the agent manages no devices yet; the check without --device shows why")
	}
	return tester.Test(ctx, r)
}

// CheckNode implements [nodecheck.Agent].
func (a *agent) CheckNode() nodecheck.Report {
	s := a.startedSession()
	sharedRDMA := a.Config.AllowSharedRDMA || s != nil && slices.ContainsFunc(s.pools.get(),
		func(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool { return pool.AllowSharedRDMA })
	r := nodecheck.Host{Sysfs: a.Config.SysfsPath, Kernel: nodecheck.RunningKernel{}, SharedRDMA: sharedRDMA}.Check()
	v := a.checks.view.Load()
	if v == nil {
		v = &nodestatus.View{NotReady: []nodestatus.Problem{*a.notReady.Load()}}
	}
	a.addRuntime(&r, v)
	for _, p := range v.NotReady {
		r.Add(nodecheck.Error, p.Reason, p.Message)
	}
	if conditions := v.Status().Conditions; meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionDegraded) {
		degraded := meta.FindStatusCondition(conditions, v2alpha1.ConditionDegraded)
		r.Add(nodecheck.Error, degraded.Reason, degraded.Message)
	}
	if message, _ := a.foreignMounts.Get(); message != "" {
		r.Add(nodecheck.Warning, nodestatus.ReasonForeignMount, message)
	}
	if len(v.NotReady) == 0 && len(v.Advertised) == 0 {
		r.Add(nodecheck.Warning, "pools", fmt.Sprintf("the node publishes no devices: create a NodeConfig named %s or "+
			"a ClusterConfig, with a pool whose filter matches them", a.Config.NodeName))
	}
	for _, report := range v.Reports {
		// The manager of physical NICs skips the node's own NICs, which is expected.
		if report.Manager == types.DeviceManagerTypeSRIOV && len(report.Skipped) > 0 {
			first := report.Skipped[0]
			r.Add(nodecheck.Warning, someOf(first.Device, len(report.Skipped)), "not published: "+first.Reason)
		}
	}
	a.addHealth(&r)
	return r
}

// addRuntime adds the state of NRI and CDI.
func (a *agent) addRuntime(r *nodecheck.Report, v *nodestatus.View) {
	switch _, err := os.Stat(a.Config.NRISocketPath); {
	case v.Features[v2alpha1.FeatureNRI]:
		r.NRI = "connected"
	case v.DriverName != "": // the view already contains the reason
		r.NRI = "not connected"
	case err == nil:
		r.NRI = "socket found; the agent connects once the node has a NodeConfig"
	default:
		r.NRI = "no socket"
		r.Add(nodecheck.Error, "NRI", problem.Sprintf("%v", err).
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
func (a *agent) addHealth(r *nodecheck.Report) {
	devices := map[string][]string{}
	for row := range a.Faults.All(a.DB.ReadTxn()) {
		devices[row.Message()] = append(devices[row.Message()], row.Device)
	}
	for _, message := range slices.Sorted(maps.Keys(devices)) {
		r.Add(nodecheck.Warning, someOf(devices[message][0], len(devices[message])), message)
	}
}

// someOf names the first of count devices, and adds how many more there are.
func someOf(first string, count int) string {
	if count == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, count-1)
}
