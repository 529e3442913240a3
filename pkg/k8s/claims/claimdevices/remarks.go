// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

// A remark says what is amiss with a device that passes traffic. While it holds, it is the reason of the condition
// Healthy, which stays true. The pod also gets an event with that reason.
const (
	// ReasonLeaseNotApplied means that the pod does not get a part of its DHCP lease, or a renewal.
	ReasonLeaseNotApplied = "LeaseNotApplied"
	// ReasonNoHostAddress means that a NIC with keepAddresses had no address on the host.
	ReasonNoHostAddress = "NoHostAddress"
	// ReasonNotReachableFromNode means that the node lacks a path that the pod's network asks for.
	ReasonNotReachableFromNode = "NotReachableFromNode"
	// ReasonLimitNotApplied means that the network has got a bandwidth limit which the device's traffic bypasses.
	ReasonLimitNotApplied = "LimitNotApplied"
	// ReasonNotBridgeable means that the device cannot carry the frames of a virtual machine's guest.
	ReasonNotBridgeable = "NotBridgeable"
	// ReasonAddressNotKept means that the target of a migration has not got the guest's addresses.
	ReasonAddressNotKept = "AddressNotKept"
	// ReasonNUMAMisaligned means that a container's exclusive CPUs are on another NUMA node than the device.
	ReasonNUMAMisaligned = "NUMAMisaligned"
	// ReasonRouteNotOffered means that a virtual machine's guest does not get a default route.
	ReasonRouteNotOffered = "RouteNotOffered"
	// ReasonTuningAdjusted means that the card has rounded or ignored a value of the network's tuning.
	ReasonTuningAdjusted = "TuningAdjusted"
)

// Weight says whom a remark concerns.
type Weight int

const (
	// NoRemark is the weight of any other reason.
	NoRemark Weight = iota
	// Note is something that the pod's owner may accept, or may remedy where the agent cannot see it.
	Note
	// Mistake follows from how the pod asks for its device.
	Mistake
	// Fault is a problem of the node or the network.
	Fault
)

// Remark is a reason with its weight.
type Remark struct {
	Reason string
	Weight Weight
}

// Remarks lists all remarks. A claim shows the first one that holds, so the faults come first.
func Remarks() []Remark {
	return []Remark{
		{ReasonLeaseNotApplied, Fault},
		{ReasonNoHostAddress, Fault},
		{ReasonNotReachableFromNode, Fault},
		{ReasonLimitNotApplied, Fault},
		{ReasonNotBridgeable, Mistake},
		{ReasonAddressNotKept, Mistake},
		{ReasonNUMAMisaligned, Mistake},
		{ReasonRouteNotOffered, Note},
		{ReasonTuningAdjusted, Note},
	}
}

// WeightOf returns the weight of a reason of the condition Healthy.
func WeightOf(reason string) Weight {
	for _, r := range Remarks() {
		if r.Reason == reason {
			return r.Weight
		}
	}
	return NoRemark
}
