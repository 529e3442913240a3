// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// clockError keeps a claim's gate closed. It must not make the node Degraded, because a pod can remove its clock.
type clockError struct{ error }

func (e clockError) Unwrap() error { return e.error }

// addClock adds the device's PTP clock to the gate, if its class asks for it.
func (e *Executor) addClock(gate *cdi.Gate, row *tables.DRAAllocation) error {
	if row.Config.Clock == "" {
		return nil
	}
	clock, err := e.deps.FindPTPClock(row)
	e.gateClocks.Store(row.DeviceName, clock)
	if err != nil {
		return clockError{fmt.Errorf("%s: %w", row.Describe(), err)}
	}
	cdi.AddClock(gate, cdi.Clock{
		Clock: clock, Request: row.Request, Writable: row.Config.Clock == v2alpha1.ClockSteer,
		IfName: cmp.Or(row.Config.LinkName(), row.PreparedDevice.KernelIfName()),
	})
	return nil
}

// clockChanged reports whether the gate is outdated. Some drivers recreate their clock while the interface stays.
func (e *Executor) clockChanged(row *tables.DRAAllocation) bool {
	if row.Config.Clock == "" || row.Attachment == nil {
		return false
	}
	before, _ := e.gateClocks.Load(row.DeviceName)
	now, _ := e.deps.FindPTPClock(row)
	return before != now
}
