// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

func (e *Executor) guestOf(row *tables.DRAAllocation) types.Guest {
	switch vm := e.deps.VM(row.PodUID); {
	case vm.LacksPodNetwork:
		return types.GuestWithoutPodNetwork
	case vm.Exists() || row.Config.VirtualMachine() != nil:
		return types.GuestWithPodNetwork
	}
	return types.NoGuest
}

// forPod adds to the device's configuration what follows from its pod, such as that it runs a virtual machine.
//
// The target of a migration is silent. A frame from the guest's MAC address would make the switches
// send the guest's traffic to this node. Nothing has to end the silence: the guest's own frames pass, and QEMU
// announces the guest when it has arrived.
func (e *Executor) forPod(m *move) *move {
	vm := m.row.Config.VirtualMachine()
	m.now.Config.Silent = vm != nil && vm.Target || e.deps.VM(m.row.PodUID).Target
	m.now.Config.Guest = e.guestOf(m.row)
	m.now.Config.IsAdministered = e.deps.Administers(m.row.PodUID)
	return m
}

// withGuestRemarks returns the row with what its pod's guest does not get.
func (e *Executor) withGuestRemarks(row *tables.DRAAllocation) *tables.DRAAllocation {
	if message := e.notInherited(row); message != "" { // Admission may have made the same remark for another cause.
		row = e.withRemark(row, claimdevices.ReasonAddressNotKept, message)
	}
	return e.withRemark(row, claimdevices.ReasonRouteNotOffered, e.withheldRoute(row))
}

// notInherited describes the new addresses of a migration's target whose network would share them, or returns "".
func (e *Executor) notInherited(row *tables.DRAAllocation) string {
	vm := row.Config.VirtualMachine()
	if vm == nil || !vm.Target {
		return ""
	}
	switch guest := e.deps.VM(row.PodUID).MACs[vm.Interface]; {
	case !vm.Inherited && len(row.Config.Joined.Addresses) > 0:
		return problem.Sprintf("network %s: virtual machine %s had no address to share. Unless this migration adds "+
			"the interface, the guest started before the network had addressOwner, and Services and policies now use "+
			"another address than the guest", row.Config.Network, vm.Name).
			Fix("restart the virtual machine")
	case row.Config.MAC != "", guest == "" && (vm.Inherited || row.Config.Driver != ""): // A VF is plugged in again.
	case guest != configWithMAC(row).MAC:
		return problem.Sprintf("network %s: the MAC address of this pod may differ from that of its guest (%.17s), "+
			"which then gets no answer from KubeVirt's DHCP server and fails a spoof check",
			row.Config.Network, cmp.Or(guest, "unknown")).
			Fix("restart the virtual machine, unless this migration adds the interface")
	}
	return ""
}

// withheldRoute describes the default route of policy routing that a guest with the pod network does not get, or
// returns "".
func (e *Executor) withheldRoute(row *tables.DRAAllocation) string {
	if e.guestOf(row) != types.GuestWithPodNetwork || !routing.HasOnlyReplyRoute(row.Config) {
		return ""
	}
	return problem.Sprintf("network %s: the guest does not get the default route of policyRouting, which could "+
		"compete with a pod network", row.Config.Network).
		Fix("make the route preferred, or add the route in the guest; for a Multus network, you can also remove " +
			"the virtual machine's pod network, if the operator may get VirtualMachineInstances")
}
