// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/macseed"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// keepGuestMAC requests the MAC address of a migrating guest, unless the target gets it anyway. A restricted pool refuses
// that parameter, so it is requested only where the guest could lose its traffic, or the network allows it. In the
// remaining cases, the agent warns.
func (a *attachment) keepGuestMAC(namespace string) {
	network := ptr.Deref(a.joined, v2alpha1.CiliumNetworkDriverNetwork{})
	own := a.config.MAC
	follows := network.Spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine
	if follows && own == "" {
		vm := v2alpha1.AddressVirtualMachine{Name: a.VM, Interface: a.Interface}
		if a.config.Driver != "" {
			vm.Interface = kubevirt.Position(multus.NamePrefix+a.ID, a.ID, 0)
		}
		own = macseed.Address(macseed.OfGuest(network.Name, namespace, vm))
	}
	switch {
	case a.GuestMAC == own || a.MAC != "":
	case a.config.Driver != "" && a.ignores("mac"): // A physical NIC on vfio-pci refuses the parameter.
	case network.Spec.DHCP != nil: // The target's own DHCP request would attract the running guest's traffic.
	case a.config.BridgePort != nil && a.config.BridgePort.SpoofCheck, follows && a.config.CNISettings().Plugin == "sriov",
		a.config.MAC != "", network.Spec.AllowChosenMAC:
		a.MAC = a.GuestMAC
	}
}
