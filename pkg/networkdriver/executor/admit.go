// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"fmt"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/confidential"
)

// Admit returns an error if a container with this environment and these CDI devices uses a claim whose devices are in
// another sandbox. That detects a pod that shares another pod's claim, because kubelet prepares a claim only once.
func (e *Executor) Admit(s Sandbox, environment, devices []string) error {
	for _, marker := range e.deps.Gate.ReadMarkers(environment, devices) {
		rows := statedb.Collect(e.table.List(e.db.ReadTxn(), tables.AllocationsByClaim(marker.Claim)))
		// A pod can forge a marker. A claim in another namespace therefore gets the same error as an unknown claim, and
		// that error contains no names.
		foreign := len(rows) > 0 && rows[0].ClaimNamespace != s.PodNamespace
		if foreign || len(rows) == 0 && marker.Sandbox != s.ID {
			return fmt.Errorf("the claim with uid %s is not prepared by this driver", marker.Claim)
		}
		for _, row := range rows {
			if err := CheckInterface(e.deps.Events, podinterface.Containing(row, rows), s); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckInterface returns an error unless the interface admits the sandbox's containers. If another pod has the
// interface, it also records an event.
func CheckInterface(events Events, i podinterface.Interface, s Sandbox) error {
	switch {
	case i.Admits(s.ID):
		return nil
	case i.Stored().PodUID == s.PodUID:
		return fmt.Errorf("%s is not in the sandbox yet", describe(i.Stored()))
	}
	err := InUse(i.Stored())
	events.Warn(s, ReasonClaimInUse, problem.Report(err).Error())
	return err
}

// LocksMemory reports whether a container with this environment opens a device directly. Such an application locks all
// memory that the device can access.
func (e *Executor) LocksMemory(environment []string) bool {
	for _, marker := range cdi.MarkersIn(environment) {
		for row := range e.table.List(e.db.ReadTxn(), tables.AllocationsByClaim(marker.Claim)) {
			if device.InfoOf(row.PreparedDevice).Exposes(row.Config) {
				return true
			}
		}
	}
	return false
}

// InUse returns the error for a second pod of the device's claim.
func InUse(row *tables.DRAAllocation) error {
	return problem.Errorf(
		"claim %s is in use by pod %s (uid %s), which has device %s; a network device is in one pod at a time",
		row.Claim(), row.Pod(), row.PodUID, row.DeviceName).
		Fix("give each pod its own claim with a ResourceClaimTemplate, or make the Deployment delete the old pod " +
			"first (strategy Recreate)")
}

// StillHeld returns the error for a claim in a namespace whose device another claim holds. That claim may have been
// deleted long ago, so the error includes the reason why the release fails.
func StillHeld(holder *tables.DRAAllocation, namespace string) error {
	err := problem.DeviceHeld.Wrap(fmt.Errorf("device %s is still held by claim %s (uid %s) of pod %s (uid %s)",
		holder.DeviceName, holder.Claim(), holder.ClaimUID, holder.Pod(), holder.PodUID))
	if holder.Releasing && holder.Error != "" {
		err = fmt.Errorf("%w, and cannot be released: %s", err, problem.Unmark(holder.Error))
	}
	if holder.ClaimNamespace == namespace {
		return err
	}
	return confidential.With(problem.Errorf("device %s is still held by a pod in another namespace", holder.DeviceName).
		Fix("if this persists, ask an administrator to check the agent's log"), err.Error())
}
