// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

// Reasons of events.
const (
	// ReasonClaimInUse is the reason for a pod whose claim's devices are in another pod.
	ReasonClaimInUse = "ClaimInUse"
	// ReasonRunsWithoutDevice is the reason for a pod whose containers started while the agent was down, although
	// another pod has its claim's devices.
	ReasonRunsWithoutDevice = "RunsWithoutDevice"
	// ReasonFailedAttach is the reason for a pod whose devices could not be attached.
	ReasonFailedAttach = "FailedAttach"
	// ReasonWaitsForAddress is the reason for a pod whose device waits for an IP address.
	ReasonWaitsForAddress = "WaitsForAddress"
	// ReasonFailedPrepare is the reason for a pod to which a claim cannot be reassigned. When kubelet's own Prepare
	// call fails, kubelet records the event.
	ReasonFailedPrepare = "FailedPrepare"
	// ReasonExpelled is the reason for a pod whose device was removed because it could not be kept in its VLAN, or
	// because it had an address that the node needs.
	ReasonExpelled = "DeviceExpelled"
	// ReasonWrongVLAN is the reason for a pod that still has a device that could be neither kept in its VLAN nor
	// removed.
	ReasonWrongVLAN = "DeviceAstray"
)

// Events reports to a pod's owner why the pod cannot run.
type Events interface {
	// Warn records an event on the sandbox's pod. Delivery is asynchronous and best effort.
	Warn(s Sandbox, reason, message string)
}
