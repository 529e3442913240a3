// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// VirtualMachineOf returns the virtual machine that the pod of a device runs, if any.
type VirtualMachineOf func(context.Context, *tables.DRAAllocation) (kubevirt.VM, error)

// admitVirtualMachine gives a new row's addresses to its pod's virtual machine, if the network asks for that. It warns
// of what will not work for the guest.
func (c *Checker) admitVirtualMachine(ctx context.Context, pod resourceapi.ResourceClaimConsumerReference,
	w *wanted, row *tables.DRAAllocation) error {
	if w.config.BondMember > 0 || w.config.AllocateOnly {
		return nil
	}
	network := w.config.Joined
	follows := network != nil && network.ForVirtualMachines
	vm, err := c.VirtualMachineOf(ctx, row)
	if err != nil && follows {
		return fmt.Errorf("network %s: read whether the pod runs a virtual machine: %w", w.config.Network, err)
	}
	if !vm.Exists() {
		return nil
	}
	if w.config.SLAAC() != nil {
		return permanentError{problem.Errorf("network %s has slaac, but virtual machine %s makes its own IPv6 addresses",
			w.config.Network, vm.Name).Fix("use a network without slaac")}
	}
	remark := func(reason, message string) {
		row.Remarks = row.Remarks.With(reason, message)
		c.Events.WarnClaim(row.ClaimRef(), pod, reason, fmt.Sprintf("request %q: %s", w.request, message))
	}
	if devicekind.Of(w.manager).IsSubinterface {
		remark(claimdevices.ReasonNotBridgeable, kubevirt.NotBridgeable(w.manager.String()))
	}
	// KubeVirt names an interface after the VM's network. The position of its claim changes when another is unplugged.
	name := w.config.PodIfName
	if w.config.Numbered != nil {
		name = w.config.LinkName()
	}
	if !follows {
		switch risk := migrationRisk(w.config); {
		case !vm.Target || vm.LacksInterface(name):
		case network != nil && network.DHCP != nil: // The source's lease ends, and the server then gives it to others.
			return errImmovable(w.config, vm)
		case risk != "":
			remark(claimdevices.ReasonAddressNotKept, risk)
		}
		return nil
	}
	if vm.Target && immovableAddresses(network) != "" {
		return errImmovable(w.config, vm)
	}
	owned := *network
	owned.VirtualMachine = &types.VirtualMachine{
		AddressVirtualMachine: v2alpha1.AddressVirtualMachine{
			Name: vm.Name, UID: string(vm.UID), Interface: cmp.Or(name, guestPosition(w.position)),
			Reserved: network.Reservation != nil,
		},
		Target: vm.Target,
	}
	owned.Reservation = nil
	row.Config.Joined = &owned
	return nil
}

// immovableAddresses names the source of the network's addresses if they are tied to a node, and otherwise returns "".
func immovableAddresses(n *types.Network) string {
	switch {
	case n.DHCP != nil:
		return "the agent's DHCP lease"
	case n.Offer != nil && n.Offer.PerNode:
		return "an address of a perNode subnet"
	}
	return ""
}

func errImmovable(config types.DeviceConfig, vm kubevirt.VM) error {
	return permanentError{problem.Errorf("network %s: %s cannot follow virtual machine %s to another node",
		config.Network, immovableAddresses(config.Joined), vm.Name).
		Fix("restart it instead, or use a network without subnets and dhcp, in which the guest runs DHCP itself")}
}

// migrationRisk describes what a guest loses if it migrates to a pod that has its own addresses, or returns "".
func migrationRisk(config types.DeviceConfig) string {
	const fix = "use a network with addressOwner: " + v2alpha1.AddressOwnerVirtualMachine + ", and restart the virtual machine"
	switch n := config.Joined; {
	case n != nil && n.Offer != nil:
		return problem.Sprintf("the guest keeps its IP address in this migration, and no other pod gets that address, " +
			"but Services and policies use this pod's new one").Fix(fix)
	case config.MAC == "":
		return problem.Sprintf("the guest keeps its MAC address in this migration, but this pod has another one, so " +
			"a spoof check would drop the guest's frames").Fix("set the interface's macAddress, or " + fix)
	}
	return ""
}
