// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimconfig has the configuration that a claim gives one device, and the record in which the agent stores it in
// the claim's status. The agent, the operator and the kubectl plugin share these types, so the package must also build
// for macOS. Package types has the agent's names for them.
package claimconfig

import (
	"reflect"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

// MaxVLAN is the highest VLAN id (IEEE 802.1Q; 4095 is reserved).
const MaxVLAN = claimparams.MaxVLAN

// DeviceConfig is the configuration of one device. It holds the driver's opaque parameters from the claim and the
// device class, and a copy of the named network from when the device was prepared.
type DeviceConfig struct {
	// PodIfName is the name of the interface in the pod. If it is empty, the interface keeps its host name.
	PodIfName string `json:"podIfName,omitempty"`
	// Vlan is the VLAN ID with which the PF tags and filters the VF's frames, or 0 for untagged. Nil also means
	// untagged, unless another configuration of the same request sets a VLAN.
	Vlan *int `json:"vlan,omitempty"`
	// Network is the name of the network to join, if any. It excludes Vlan, because the network defines the VLAN.
	Network string `json:"network,omitempty"`
	// Driver is the kernel driver to bind while the claim has the device: [v2alpha1.DriverVFIO], or empty to keep the current
	// driver.
	Driver string `json:"driver,omitempty"`
	// Vhost also gives a userspace driver the vhost-net and TUN/TAP device files, with which it can exchange packets
	// with the pod's kernel.
	Vhost bool `json:"vhost,omitempty"`
	// RDMA gives containers the RDMA device that belongs to the interface.
	RDMA bool `json:"rdma,omitempty"`
	// RDMAEnv names that RDMA device in the environment variables of NCCL and UCX.
	RDMAEnv bool `json:"rdmaEnv,omitempty"`
	// Clock gives containers the device's PTP hardware clock. Only a DeviceClass may set it.
	Clock v2alpha1.ClockAccess `json:"clock,omitempty"`
	// Addresses are static IPs in the network, at most one for each family. Without a network, they are the device's
	// inline addresses.
	Addresses []Address `json:"addresses,omitempty"`
	// KeepAddresses keeps the addresses and routes that a physical NIC has on the host when it moves into the pod.
	KeepAddresses bool `json:"keepAddresses,omitempty"`
	// Routes are the inline routes of a device, in addition to the routes to the addresses' subnets. In a network, only
	// preferred routes are allowed.
	Routes []Route `json:"routes,omitempty"`
	// CNI is set for a device that replaces an attachment of Multus.
	CNI *CNIConfig `json:"cni,omitempty"`
	// IPv4Addr and IPv6Addr are upstream Cilium's way to write Addresses. See [DeviceConfig.WithAllAddresses].
	IPv4Addr Address `json:"ipv4Addr,omitzero"`
	IPv6Addr Address `json:"ipv6Addr,omitzero"`
	// MAC is the hardware address in the pod, in lower-case colon notation.
	MAC string `json:"mac,omitempty"`
	// Annotated is the part of Addresses and MAC that the pod's annotations have added, or nil. No parameter sets it.
	Annotated *Annotated `json:"annotated,omitempty"`
	// MACIsDerived is true if MAC comes from address reuse and not from a parameter. A device that refuses such an
	// address keeps its own address. Neither field is stored in that case.
	MACIsDerived bool `json:"-"`
	// KeepsMAC is true if the pod has no right to another MAC address than the one that it starts with. It is set only
	// for the snapshot of a VF. No parameter sets this field, and it is not stored.
	KeepsMAC bool `json:"-"`
	// KeepsSettings is true if neither the pod nor a driver rebind can have changed the interface's ethtool settings.
	// It is set only for the release. No parameter sets this field, and it is not stored.
	KeepsSettings bool `json:"-"`
	// Silent is true if the pod itself must send nothing on the interface, because the interface's guest still runs in
	// another pod. No parameter sets this field, and it is not stored.
	Silent bool `json:"-"`
	// Guest is set if the pod runs a virtual machine. No parameter sets this field, and it is not stored.
	Guest Guest `json:"-"`
	// IsAdministered is true if a container of the pod is privileged or has NET_ADMIN. No parameter sets this field,
	// and it is not stored.
	IsAdministered bool `json:"-"`
	// PodMTU is the MTU of the interface in the pod, in bytes. Read it through [DeviceConfig.MTU].
	PodMTU int `json:"mtu,omitempty"`
	// InterfaceSysctlIPv4 and InterfaceSysctlIPv6 are sysctls of the interface in the pod, such as arp_filter. They
	// override the network's sysctls.
	InterfaceSysctlIPv4 map[string]string `json:"interfaceSysctlIPv4,omitempty"`
	InterfaceSysctlIPv6 map[string]string `json:"interfaceSysctlIPv6,omitempty"`
	// BridgePort configures the port through which the device is connected to a Linux bridge.
	BridgePort *BridgePort `json:"bridgePort,omitempty"`
	// Bond makes the device a member of a bond in the pod. The claim's devices with the same [DeviceConfig.BondName]
	// form one bond, and all parameters but Vlan then describe that bond.
	Bond *Bond `json:"bond,omitempty"`
	// BondMember numbers the members of a bond from 0. Member 0 owns the bond's addresses and routes. No parameter sets
	// this field.
	BondMember int `json:"bondMember,omitempty"`
	// Userspace is true if the device has no interface, and the program in the pod has to apply addresses, routes or an
	// MTU. No parameter sets this field.
	Userspace bool `json:"userspace,omitempty"`
	// Joined holds the settings of the named network. It is nil without a network and until the agent has looked the
	// network up. No parameter sets it.
	Joined *Network `json:"joined,omitempty"`
	// AllocateOnly is true if the device's pool had the mode AllocateOnly at Prepare. A CNI plugin then moves the
	// device into the pod and back, and the driver does not configure it. No parameter sets this field.
	AllocateOnly bool `json:"allocateOnly,omitempty"`
	// PFShare is set if the scheduler has allocated a share of a PF, and the agent has chosen this VF for it. No
	// parameter sets this field.
	PFShare *PFShare `json:"pfShare,omitempty"`
	// Numbered is set if the claim has several devices that its class gives the same interface. No parameter sets this
	// field.
	Numbered *Numbered `json:"numbered,omitempty"`
}

// PFShare connects the device in a claim's allocation to the VF that the claim has.
type PFShare struct {
	// Device is the PF's name in ResourceSlices and claims.
	Device string `json:"device"`
	// VF is the VF's name on the node.
	VF string `json:"vf"`
}

// Annotated holds the values that a device has from its pod's annotations and not from its claim.
type Annotated struct {
	Addresses []Address `json:"addresses,omitempty"`
	MAC       string    `json:"mac,omitempty"`
}

// VLAN returns the VLAN id to configure, 0 for none.
func (c DeviceConfig) VLAN() int { return c.Tag().VLAN }

// Asked returns only the claim's parameters, without the fields that the agent looked up.
func (c DeviceConfig) Asked() DeviceConfig {
	c.Joined = nil
	c.AllocateOnly = false
	c.BondMember = 0
	c.Userspace = false
	c.PFShare = nil
	c.Numbered = nil
	if a := c.Annotated; a != nil {
		all := c.Addresses
		c.Annotated = nil
		c.Addresses = nil
		for _, address := range all {
			if !slices.Contains(a.Addresses, address) {
				c.Addresses = append(c.Addresses, address)
			}
		}
		if c.MAC == a.MAC {
			c.MAC = ""
		}
	}
	return c
}

// IsZero reports whether the configuration is empty.
func (c DeviceConfig) IsZero() bool { return reflect.DeepEqual(c, DeviceConfig{}) }

// setsInterface reports whether a parameter is a setting of the pod's interface. The agent then configures the
// interface even if it gets no address, and refuses a device that has none.
func (c DeviceConfig) setsInterface() bool { return c.hasSysctls() }
