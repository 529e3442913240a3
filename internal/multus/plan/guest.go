// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package plan

import (
	"cmp"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/kubevirt"
	"github.com/cilium/networkdriver/internal/objects/macseed"
)

// keepGuestMAC requests the MAC address of a migrating guest where a spoof check needs it, or addressOwner promises it.
// A restricted pool refuses that parameter, so it is left out if the agent derives the same address. In the remaining
// cases, the agent warns.
func (a *attachment) keepGuestMAC(namespace string) {
	network := ptr.Deref(a.joined, v2alpha1.CiliumNetworkDriverNetwork{})
	switch {
	case a.GuestMAC == "" || a.MAC != "":
	case network.Spec.DHCP != nil: // The target's own DHCP request would attract the running guest's traffic.
	case network.Spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine:
		vm := v2alpha1.AddressVirtualMachine{Name: a.VM, Interface: a.Interface}
		if a.config.Driver != "" {
			vm.Interface = kubevirt.Position(NamePrefix+a.ID, a.ID, 0)
		}
		if a.GuestMAC != cmp.Or(a.config.MAC, macseed.Address(macseed.OfGuest(network.Name, namespace, vm))) {
			a.MAC = a.GuestMAC
		}
	case a.config.MAC != a.GuestMAC && (a.config.MAC != "" || a.config.BridgePort != nil && a.config.BridgePort.SpoofCheck):
		a.MAC = a.GuestMAC
	}
}
