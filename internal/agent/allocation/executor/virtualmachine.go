// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// silence marks the interface of a migration's target. A frame from the guest's MAC address would make the switches
// send the guest's traffic to this node. Nothing has to end the silence: the guest's own frames pass, and QEMU
// announces the guest when it has arrived.
func (e *Executor) silence(m *move) *move {
	vm := m.row.Config.VirtualMachine()
	m.now.Config.Silent = vm != nil && vm.Target || e.deps.VM != nil && e.deps.VM(m.row.PodUID).Target
	return m
}

// warnIfNotInherited warns the target of a migration that has got new addresses although its network would share them.
func (e *Executor) warnIfNotInherited(row *tables.DRAAllocation) {
	if vm := row.Config.VirtualMachine(); vm != nil && vm.Target && !vm.Inherited && len(row.Config.Joined.Addresses) > 0 {
		e.deps.Events.Warn(podOf(row), ReasonAddressNotKept, fmt.Sprintf("network %s: virtual machine %s had no address "+
			"to share. Unless this migration adds the interface, the guest started before the network had addressOwner, "+
			"and its address is released with the source pod; restart the virtual machine", row.Config.Network, vm.Name))
	}
}
