// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"fmt"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// CheckSandbox returns an error if a container with this environment and these CDI devices uses a claim whose devices are in
// another sandbox. That detects a pod that shares another pod's claim, because kubelet prepares a claim only once.
func (e *Executor) CheckSandbox(s types.Sandbox, environment, devices []string) error {
	for _, marker := range e.deps.Gate.ReadMarkers(environment, devices) {
		rows := statedb.Collect(e.table.List(e.db.ReadTxn(), tables.AllocationsByClaim(marker.Claim)))
		// A pod can forge a marker. A claim in another namespace therefore gets the same error as an unknown claim, and
		// that error contains no names.
		foreign := len(rows) > 0 && rows[0].ClaimNamespace != s.PodNamespace
		if foreign || len(rows) == 0 && marker.Sandbox != s.ID {
			return fmt.Errorf("the claim with uid %s is not prepared by this driver", marker.Claim)
		}
		for _, row := range rows {
			if err := podinterface.Containing(row, rows).Check(e.deps.Events, s); err != nil {
				return err
			}
		}
	}
	return nil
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
