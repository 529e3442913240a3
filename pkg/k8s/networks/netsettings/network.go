// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netsettings describes what a network gives one device. The agent converts a network's spec to these settings,
// and stores them in the journal and in the claim's status. The operator and the kubectl plugin read them there, and
// use the same conversion to find the pods that differ from their network.
//
// The JSON of these types is stored, so it must stay compatible. The package must also build for macOS.
package netsettings

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// Network holds the settings that a network gives one device.
type Network struct {
	// VLAN is the VLAN id, 0 for none.
	VLAN int `json:"vlan,omitempty"`
	// VLANPriority is the priority in the tag, 0 to 7.
	VLANPriority int `json:"vlanPriority,omitempty"`
	// VLANProtocol is the tag's protocol as the API names it, empty for 802.1Q.
	VLANProtocol string `json:"vlanProtocol,omitempty"`
	// MTU is the MTU of the interface in the pod in bytes, or 0 to keep the device's MTU.
	MTU int `json:"mtu,omitempty"`
	// VF holds the settings that the PF applies to a VF.
	VF VFRights `json:"vf,omitzero"`
	// TrafficClass is the RoCE traffic class, or nil. It applies only if the claim requests RDMA.
	TrafficClass *uint8 `json:"trafficClass,omitempty"`
	// PartitionKey is the partition of an IPoIB child, or 0 for the parent's.
	PartitionKey uint16 `json:"partitionKey,omitempty"`
	// Interface holds the sysctls of the interface in the pod.
	Interface InterfaceSettings `json:"interface,omitzero"`
	// Link holds the other settings of the interface in the pod, or is nil.
	Link *LinkSettings `json:"link,omitempty"`
	// Policy is the network's spec.policy.
	Policy *v2alpha1.PolicyEnforcement `json:"policy,omitempty"`
	// AllowSpoofing exempts the pod from the check of its VLAN tags and source addresses.
	AllowSpoofing bool `json:"allowSpoofing,omitempty"`
	// AllowInfrastructure lets the pod act as a DHCP server or a router.
	AllowInfrastructure bool `json:"allowInfrastructure,omitempty"`
	// PodCapabilities is the network's device.podCapabilities.
	PodCapabilities string `json:"podCapabilities,omitempty"`
	// Wish is set if the network names its device. It is not stored.
	Wish *v2alpha1.Wish `json:"-"`
	// DHCP is set if the IPv4 address comes from a DHCP server.
	DHCP *v2alpha1.NetworkDHCP `json:"dhcp,omitempty"`
	// Lease is the address from that server, or nil. Addresses does not list it.
	Lease *Lease `json:"lease,omitempty"`
	// SLAAC is set if the IPv6 addresses come from router advertisements.
	SLAAC *SLAAC `json:"slaac,omitempty"`
	// Bandwidth limits the traffic of the interface in the pod.
	Bandwidth Bandwidth `json:"bandwidth,omitzero"`
	// ReachableFromNode gives the node a path to the addresses of its own subinterface.
	ReachableFromNode bool `json:"reachableFromNode,omitempty"`
	// Detection is the mode of duplicate address detection, or empty for a network without a mode. Releases up to 0.13.0
	// have also stored the mode Report as empty.
	Detection v2alpha1.DuplicateAddressDetection `json:"duplicateAddressDetection,omitempty"`
	// Ranges holds the addresses that an administrator has chosen for pods, in a network without a mode. It is not
	// stored, so it is nil for a device that an earlier agent has prepared.
	Ranges *netipx.IPSet `json:"-"`
	// Addresses are the addresses allocated to the device, with their prefix lengths, at most one for each family.
	Addresses []netip.Prefix `json:"addresses,omitempty"`
	// OutsideRanges is true if an address is a static IP that the network would not allocate dynamically.
	OutsideRanges bool `json:"outsideRanges,omitempty"`
	// Lacks names a family in which the network has subnets, but none for the device's node. The device has no address
	// of that family.
	Lacks Family `json:"lacks,omitempty"`
	// Routes are the routes to add in the pod, in addition to the routes to the addresses' subnets.
	Routes []Route `json:"routes,omitempty"`
	// PolicyRouting puts the routes into a separate table for the device, which is used for packets from the device's
	// addresses.
	PolicyRouting bool `json:"policyRouting,omitempty"`
	// KeepOnEth0 are destinations that the pod reaches through eth0, whatever the device's routes say.
	KeepOnEth0 []netipx.IPRange `json:"keepOnEth0,omitempty"`
	// RailIfName is the default name of the interface in the pod. It is set only in a network with rails.
	RailIfName string `json:"railIfName,omitempty"`
	// Derive specifies the routes to derive from the addresses that a NIC keeps, or is nil.
	Derive *policyroute.Config `json:"derive,omitempty"`
	// Reservation identifies the device within its pod, if the network reserves addresses for the next pod with the
	// same name. Otherwise, it is nil.
	Reservation *v2alpha1.AddressReservation `json:"reservation,omitempty"`
	// VirtualMachine is set if the addresses belong to the pod's virtual machine. It excludes Reservation.
	VirtualMachine *VirtualMachine `json:"virtualMachine,omitempty"`
	// ForVirtualMachines is true if the network's addressOwner is VirtualMachine. It is not stored.
	ForVirtualMachines bool `json:"-"`
	// AllowsChosenMAC is the network's allowChosenMAC. It is not stored.
	AllowsChosenMAC bool `json:"-"`
	// Offer holds the candidates for the addresses. It is nil once they are allocated, or if the network has no
	// subnets. It is not stored.
	Offer *Offer `json:"-"`
}

// Bandwidth holds limits in bits per second. 0 means no limit.
type Bandwidth struct {
	Egress  uint64 `json:"egress,omitempty"`
	Ingress uint64 `json:"ingress,omitempty"`
}

// Family is "IPv4" or "IPv6".
type Family string

const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// FamilyOf returns the family of an address.
func FamilyOf(addr netip.Addr) Family {
	if addr.Is4() {
		return IPv4
	}
	return IPv6
}

// VirtualMachine is the interface of a virtual machine that owns a device's IP addresses and MAC address.
type VirtualMachine struct {
	v2alpha1.AddressVirtualMachine
	// Target is true if the device was prepared for the target of a migration.
	Target bool `json:"target,omitempty"`
	// Inherited is true if the device got an address that another pod of the virtual machine had.
	Inherited bool `json:"inherited,omitempty"`
}

// MayBeInRange reports whether an administrator has chosen the address for pods, or that is no longer known.
func (n *Network) MayBeInRange(addr netip.Addr) bool {
	return n.Ranges == nil || n.Ranges.Contains(addr)
}
