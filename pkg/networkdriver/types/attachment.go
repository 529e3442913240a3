// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"cmp"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/problem"
)

// Attachment describes a device's interface while it is in a pod.
type Attachment struct {
	// SandboxID is the runtime's id of the pod sandbox.
	SandboxID string `json:"sandboxID"`
	// NetNS is the path of the sandbox's network namespace.
	NetNS string `json:"netns"`
	// IfName is the name of the interface in the pod.
	IfName string `json:"ifName"`
	// IfIndex is the interface's index in the pod.
	IfIndex int `json:"ifIndex"`
	// MemberIndex is set for member 0 of a bond. It is the index of the device's own interface, and the other fields
	// then describe the bond.
	MemberIndex int `json:"memberIndex,omitempty"`
	// MAC is the hardware address in colon notation.
	MAC string `json:"mac,omitempty"`
	// Moved is true if the pod has moved the interface into an inner network namespace. The name, index and addresses
	// are then the last known ones, or empty.
	Moved bool `json:"moved,omitempty"`
	// Again is true if the VF disappeared from the running pod and the agent attached it again. Whatever the pod had
	// configured on the interface is lost.
	Again bool `json:"again,omitempty"`
	// IPs are addresses with prefix length, such as 192.0.2.4/24.
	IPs []string `json:"ips,omitempty"`
	// Learned are the addresses from SLAAC. A pod or a router can choose them, so they only inform.
	Learned []string `json:"learned,omitempty"`
	// Loss is what the interface lacks of the configuration that the agent gave it.
	Loss Loss `json:"loss,omitzero"`
}

// Loss describes a change inside a pod that stops some of its traffic. It concerns only that pod's claim, and not the
// device. The zero value means that nothing is lost.
type Loss struct {
	// Reason and Message are those of the claim's condition Healthy.
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// DeviceIndex returns the index of the device's own interface in the pod.
func (a *Attachment) DeviceIndex() int { return cmp.Or(a.MemberIndex, a.IfIndex) }

// NetworkData describes the interface for the claim's status, within the API's limits. It returns nil for a device
// without an interface, and omits the addresses if the pod has moved the interface.
func (a *Attachment) NetworkData() *resourceapi.NetworkDeviceData {
	if a.IfName == "" && !a.Moved {
		return nil
	}
	data := &resourceapi.NetworkDeviceData{
		InterfaceName:   problem.Truncate(a.IfName, resourceapi.NetworkDeviceDataInterfaceNameMaxLength),
		HardwareAddress: problem.Truncate(a.MAC, resourceapi.NetworkDeviceDataHardwareAddressMaxLength),
	}
	if !a.Moved {
		data.IPs = validIPs(a.IPs)
	}
	return data
}

// validIPs returns the addresses that the API accepts: the first 16 distinct CIDRs, in canonical form.
func validIPs(ips []string) []string {
	var valid []string
	for _, ip := range ips {
		prefix, err := netip.ParsePrefix(ip)
		if err != nil {
			continue
		}
		if s := prefix.String(); !slices.Contains(valid, s) && len(valid) < resourceapi.NetworkDeviceDataMaxIPs {
			valid = append(valid, s)
		}
	}
	return valid
}

// AllIPs returns the interface's addresses, including the learned ones. The attachment may be nil.
func (a *Attachment) AllIPs() (ips []string, isKnown bool) {
	if a == nil {
		return nil, false
	}
	return slices.Concat(a.IPs, a.Learned), true
}
