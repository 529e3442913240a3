// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// examineLease adds the condition of a device whose DHCP lease has ended.
func (s *observation) examineLease(row *tables.DRAAllocation) {
	if !row.LostLease() {
		return
	}
	s.add(row.DeviceName, types.Fault{Cause: types.CauseLeaseLost, Of: types.OfVF, Message: problem.Sprintf(
		"its DHCP lease in network %s has ended, and the pod has lost the address", row.Config.Network).
		Fix("check the DHCP server")})
}

// lostLease reports whether the device has the condition for an ended DHCP lease. In a bond, no other member can
// compensate for that condition.
func (d conditions) lostLease() bool {
	e := d[types.CauseLeaseLost]
	return e != nil && e.active
}
