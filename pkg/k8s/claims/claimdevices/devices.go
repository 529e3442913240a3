// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimdevices reads what the agents report about devices in the status of ResourceClaims.
//
// It must not import the agent's packages, which build only on Linux.
package claimdevices

import (
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// ReasonNotPrepared is the reason of the condition Ready for a device that its pod had, and that is not prepared now.
const ReasonNotPrepared = "NotPrepared"

// ConditionHealthy is false while the device has a fault. Its reason is the most severe cause, or else "Healthy".
const ConditionHealthy = "Healthy"

// ConditionUniqueAddresses is present, and false, only while another host has an address of the device. It is separate
// from Healthy, because any host on the L2 segment can cause it.
const ConditionUniqueAddresses = "UniqueAddresses"

// ReasonBondDegraded is the reason of the condition Healthy, which stays true, for a bond member that has failed while
// another member works.
const ReasonBondDegraded = "BondDegraded"

// ConditionLearnedAddresses is present, and true, while an interface has addresses from SLAAC that are not in
// networkData.ips, because they are deprecated or a pod could choose them. Its message lists them, separated by spaces.
const ConditionLearnedAddresses = "LearnedAddresses"

// ConditionDNSServers is present, and true, while an interface's DHCP lease offers DNS servers. Its message lists them,
// separated by spaces.
const ConditionDNSServers = "DNSServers"

// ConditionSpoofingPossible is present, and true, while the pod can forge the sources of the device's frames.
const ConditionSpoofingPossible = "SpoofingPossible"

// ConditionFramesDropped is present, and true, while the rules against forged frames drop some of the pod's. Its reason
// is the most frequent cause, and the pod gets an event with this name.
const ConditionFramesDropped = "FramesDropped"

// ReasonClusterOverlap is the reason of the condition Healthy, which stays true, while one of the interface's subnets
// overlaps a range of the cluster's pods or Services.
const ReasonClusterOverlap = "ClusterOverlap"

// Reasons of the condition Healthy for what has changed inside the pod.
const (
	ReasonInterfaceDown = "InterfaceDown"
	ReasonAddressLost   = "AddressLost"
	ReasonRouteLost     = "RouteLost"
)

// Device is a prepared device.
type Device struct {
	// Pod is the pod that the device is prepared for.
	Pod kubetypes.UID
	// Request is the claim's request that the device satisfies.
	Request string
	// Pool is the published name of the device's pool, NODE/POOL.
	Pool string
	// Network is the network that the device has joined, if any.
	Network string
	// Interface is the name of the interface in the pod. A device with a userspace driver has none.
	Interface  string
	MAC        string
	PCIAddress string
	// Bond names the device's bond, if any. BondMember is the device's number in that bond.
	Bond       string
	BondMember int
	// Addresses are the device's unicast addresses, except link-local ones.
	Addresses []netip.Addr
	// ForServices says whether the device can have the addresses of Services, and which it has.
	ForServices ForServices
	// Userspace is true if the device has a userspace driver.
	Userspace bool
	// Attached is true while the pod has the device.
	Attached bool
	// Healthy is false while a health condition stops the device from passing traffic. The members of a bond count as
	// healthy while at least one member is healthy.
	Healthy bool
	// Policy is the network's spec.policy from when the device was prepared, or nil.
	Policy *v2alpha1.PolicyEnforcement
	// PolicyProblem is the condition PolicyEnforced if that is false, and otherwise zero.
	PolicyProblem metav1.Condition
}

// Of returns the claim's devices that have an agent's record and are still allocated.
func Of(claim *resourceapi.ResourceClaim) []Device {
	var devices []Device
	for _, status := range claim.Status.Devices {
		request := requestOf(claim, status)
		record := ReadRecord(&status)
		if request != "" && record.PodUID != "" {
			devices = append(devices, newDevice(request, record, status))
		}
	}
	for i, d := range devices {
		isWorkingMember := func(member Device) bool { return member.Bond == d.Bond && member.Attached && member.Healthy }
		if d.Bond != "" && slices.ContainsFunc(devices, isWorkingMember) {
			devices[i].Healthy = true
		}
	}
	return devices
}

func newDevice(request string, record claimconfig.Record, status resourceapi.AllocatedDeviceStatus) Device {
	joined := ptr.Deref(record.Config.Joined, netsettings.Network{})
	config := record.Config
	link := ptr.Deref(status.NetworkData, resourceapi.NetworkDeviceData{})
	d := Device{
		Pod: record.PodUID, Request: request, Pool: status.Pool, Network: config.Network,
		PCIAddress: PCIFunctionOf(record).PCIAddr,
		Interface:  link.InterfaceName, MAC: link.HardwareAddress, BondMember: config.BondMember,
		Userspace:   config.Driver != "",
		Addresses:   addresses(joined.Addresses, link.IPs),
		Policy:      joined.Policy,
		ForServices: forServices(record),
		Attached:    meta.IsStatusConditionTrue(status.Conditions, "Ready"),
		Healthy:     passesTraffic(meta.FindStatusCondition(status.Conditions, ConditionHealthy)),
	}
	if meta.IsStatusConditionFalse(status.Conditions, netpolicy.ConditionPolicyEnforced) {
		d.PolicyProblem = *meta.FindStatusCondition(status.Conditions, netpolicy.ConditionPolicyEnforced)
	}
	if config.Bond != nil {
		d.Bond = config.BondName()
		d.Interface = config.LinkName()
	}
	return d
}

func requestOf(claim *resourceapi.ResourceClaim, status resourceapi.AllocatedDeviceStatus) string {
	if claim.Status.Allocation == nil {
		return ""
	}
	for _, result := range claim.Status.Allocation.Devices.Results {
		if result.Driver == status.Driver && result.Pool == status.Pool && result.Device == status.Device &&
			string(ptr.Deref(result.ShareID, "")) == ptr.Deref(status.ShareID, "") {
			return result.Request
		}
	}
	return ""
}

// addresses returns the allocated addresses. It uses the interface's own addresses only for a family that has no
// allocated address, because a pod with NET_ADMIN can add any address to its interface.
func addresses(allocated []netip.Prefix, onInterface []string) []netip.Addr {
	var found []netip.Addr
	for _, prefix := range allocated {
		found = append(found, prefix.Addr())
	}
	for _, text := range onInterface {
		prefix, err := netip.ParsePrefix(text)
		sameFamily := func(p netip.Prefix) bool { return p.Addr().Is4() == prefix.Addr().Is4() }
		if err == nil && prefix.Addr().IsGlobalUnicast() && !slices.ContainsFunc(allocated, sameFamily) {
			found = append(found, prefix.Addr())
		}
	}
	return found
}

// passesTraffic interprets the condition Healthy, whose reason is the most severe health condition. A pod that has
// removed an address or a route may still serve, in its other IP family or from a userspace stack. A guess
// must not empty a Service.
func passesTraffic(healthy *metav1.Condition) bool {
	return healthy == nil || healthy.Status != metav1.ConditionFalse ||
		slices.Contains([]string{"SlowLink", "MTUChanged", "VLANMaybeFiltered", ReasonAddressLost, ReasonRouteLost},
			healthy.Reason)
}

// ClassByRequest returns the device classes of the claim's requests, by request or request/subrequest.
func ClassByRequest(claim *resourceapi.ResourceClaim) map[string]string {
	classes := map[string]string{}
	for _, request := range claim.Spec.Devices.Requests {
		if request.Exactly != nil {
			classes[request.Name] = request.Exactly.DeviceClassName
		}
		for _, sub := range request.FirstAvailable {
			classes[request.Name+"/"+sub.Name] = sub.DeviceClassName
		}
	}
	return classes
}
