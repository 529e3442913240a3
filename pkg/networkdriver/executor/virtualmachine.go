// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"

	"github.com/cilium/networkdriver/pkg/networkdriver/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ReasonRouteNotOffered is the reason for a virtual machine's pod whose guest does not get a default route.
const ReasonRouteNotOffered = "RouteNotOffered"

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

// warnIfNotInherited warns the target of a migration that has got new addresses although its network would share them.
func (e *Executor) warnIfNotInherited(row *tables.DRAAllocation) {
	vm := row.Config.VirtualMachine()
	if vm == nil || !vm.Target {
		return
	}
	switch guest := e.deps.VM(row.PodUID).MACs[vm.Interface]; {
	case !vm.Inherited && len(row.Config.Joined.Addresses) > 0:
		e.deps.Events.Warn(podOf(row), types.ReasonAddressNotKept,
			problem.Sprintf("network %s: virtual machine %s had no "+
				"address to share. Unless this migration adds the interface, the guest started before the network had "+
				"addressOwner, and Services and policies now use another address than the guest",
				row.Config.Network, vm.Name).
				Fix("restart the virtual machine"))
	case row.Config.MAC != "", guest == "" && (vm.Inherited || row.Config.Driver != ""): // A VF is plugged in again.
	case guest != configWithMAC(row).MAC:
		e.deps.Events.Warn(podOf(row), types.ReasonAddressNotKept,
			problem.Sprintf("network %s: the MAC address of this pod "+
				"may differ from that of its guest (%.17s), which then gets no answer from KubeVirt's DHCP server and "+
				"fails a spoof check", row.Config.Network, cmp.Or(guest, "unknown")).
				Fix("restart the virtual machine, unless this migration adds the interface"))
	}
}

// warnIfRouteWithheld reports the default route of policy routing that a guest with the pod network does not get.
func (e *Executor) warnIfRouteWithheld(row *tables.DRAAllocation) {
	if e.guestOf(row) == types.GuestWithPodNetwork && podnet.HasOnlyReplyRoute(row.Config) {
		e.deps.Events.Warn(podOf(row), ReasonRouteNotOffered, problem.Sprintf("network %s: the guest does not get the "+
			"default route of policyRouting, which could compete with a pod network", row.Config.Network).
			Fix("make the route preferred, or add the route in the guest; for a Multus network, you can also remove "+
				"the virtual machine's pod network, if the operator may get VirtualMachineInstances"))
	}
}
