// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"net/netip"
	"slices"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// interfaceOf finds the interface that an object's status names. The object may be nil.
func (k *Keeper) interfaceOf(object *address, pod serviceaddress.Pod) (podinterface.Interface, serviceaddress.Link) {
	if object == nil || pod.Node != k.Node {
		return podinterface.Interface{}, serviceaddress.LinkAbsent
	}
	isNamed := func(own netip.Prefix) bool { return own.Addr().String() == pod.Address }
	for _, i := range k.interfacesOf(kubetypes.UID(pod.UID)) {
		if i.Config().Network == object.Spec.Network && i.Stored().ClaimNamespace == object.Spec.Namespace &&
			slices.ContainsFunc(ownAddresses(i), isNamed) {
			return i, linkOf(i)
		}
	}
	reserved, _ := k.Reserved()
	for _, device := range reserved {
		if device.Pod == kubetypes.UID(pod.UID) { // The device has no row, but may still answer in its pod.
			return podinterface.Interface{}, serviceaddress.LinkUnknown
		}
	}
	return podinterface.Interface{}, serviceaddress.LinkAbsent
}

// hasLostDevice reports whether a device that the agent could not restore may have the object's addresses.
func (k *Keeper) hasLostDevice(object *address) bool {
	reserved, _ := k.Reserved()
	for _, device := range reserved {
		mayBeInNetwork := device.Network == "" || device.Network == object.Spec.Network
		if device.InPod && device.Namespace == object.Spec.Namespace && mayBeInNetwork {
			return true
		}
	}
	return false
}

func (k *Keeper) interfacesOf(pod kubetypes.UID) []podinterface.Interface {
	return podinterface.Of(statedb.Collect(k.Allocations.List(k.DB.ReadTxn(), tables.AllocationsByPod(pod))))
}

func ownAddresses(i podinterface.Interface) []netip.Prefix {
	if network := i.Config().Joined; network != nil {
		return network.Addresses
	}
	return nil
}

func linkOf(i podinterface.Interface) serviceaddress.Link {
	isUnlocated := func(member *tables.DRAAllocation) bool { return member.State.Unlocated() }
	switch {
	case i.Place() != nil && i.Revision() != podinterface.Revision{}:
		return serviceaddress.LinkPresent
	case slices.ContainsFunc(i.Members, isUnlocated):
		return serviceaddress.LinkUnknown
	}
	return serviceaddress.LinkAbsent
}
