// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"reflect"
)

// MaxVLAN is the highest VLAN id (IEEE 802.1Q; 4095 is reserved).
const MaxVLAN = 4094

// DriverVFIO is the kernel driver that hands a VF to a program, the only one that can be asked for.
const DriverVFIO = "vfio-pci"

// DeviceConfig is what a claim asks of one device: the opaque parameters of the driver in a claim or device class, and
// what the network that they name was when the device was prepared.
type DeviceConfig struct {
	// PodIfName is the name of the interface in the pod. Empty: the interface keeps its name on the host.
	PodIfName string `json:"podIfName,omitempty"`
	// Vlan is the VLAN id that the PF tags and filters the VF's frames with, 0 for none. Nil: not asked for,
	// which means none too, and may be said by another configuration of the same request.
	Vlan *int `json:"vlan,omitempty"`
	// Network is the name of the network to join. It goes with no vlan, which the network says. Empty: none.
	Network string `json:"network,omitempty"`
	// Driver is the kernel driver to bind to a VF while it is the claim's: [DriverVFIO]. Empty: the one that it has.
	Driver string `json:"driver,omitempty"`
	// Vhost gives a program that drives the VF itself a way into its pod's kernel, vhost-net and TUN/TAP, too.
	Vhost bool `json:"vhost,omitempty"`
	// RDMA gives programs the RDMA device of the VF's interface.
	RDMA bool `json:"rdma,omitempty"`
	// Addresses are certain ones of the network, one of each family at most, or, without a network, those that the device gets.
	Addresses []Address `json:"addresses,omitempty"`
	// KeepAddresses has a NIC keep in the pod the addresses and routes that it has on the host.
	KeepAddresses bool `json:"keepAddresses,omitempty"`
	// Routes are those to set in the pod for a device of no network, beside those to the addresses' subnets.
	Routes []Route `json:"routes,omitempty"`
	// Joined is the network of that name; nil for none, and until it has been looked up. No parameter sets it.
	Joined *Network `json:"joined,omitempty"`
	// AllocateOnly says that a CNI plugin brings the device into its pod and back, and the driver leaves it as it is: the mode of its
	// pool when it was prepared. No parameter sets it.
	AllocateOnly bool `json:"allocateOnly,omitempty"`
}

// VLAN returns the VLAN id to configure, 0 for none.
func (c DeviceConfig) VLAN() int { return c.Tag().VLAN }

// Asked returns the configuration without what was looked up for it.
func (c DeviceConfig) Asked() DeviceConfig {
	c.Joined, c.AllocateOnly = nil, false
	return c
}

// IsZero says whether nothing is asked for.
func (c DeviceConfig) IsZero() bool { return reflect.DeepEqual(c, DeviceConfig{}) }
