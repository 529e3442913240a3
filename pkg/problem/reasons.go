// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

// The programs can have different versions, so a reason never changes its meaning.

// Reasons of an agent that is not ready.
const (
	ReasonStarting           = "Starting"
	ReasonRestoring          = "Restoring"
	ReasonDiscovering        = "Discovering"
	ReasonWaitingForNRI      = "WaitingForNRI"
	ReasonRegistering        = "Registering"
	ReasonRegistrationFailed = "RegistrationFailed"
	ReasonInvalidConfig      = "InvalidConfig"
	ReasonPublicationFailed  = "PublicationFailed"
	ReasonAgentStopped       = "AgentStopped"
)

// Reasons of an agent that is ready.
const (
	// ReasonConfigNotMet is a setting that cannot be applied. The problem has a field and a manager.
	ReasonConfigNotMet = "ConfigNotMet"
	// ReasonRestartRequired is a setting that the agent reads only when it starts.
	ReasonRestartRequired = "RestartRequired"
	// ReasonPoolConflict is a device that matches all of the problem's pools.
	ReasonPoolConflict = "PoolConflict"
	// ReasonInProgress is a manager that has not scanned with its present config, or a PF that is still changing.
	ReasonInProgress = "InProgress"
	// ReasonManagedByHost is an interface of the driver that a network manager of the node configures.
	ReasonManagedByHost = "ManagedByHost"
	// ReasonCardInUse means that a userspace driver on a NIC can disturb a port of the same card that the node uses.
	ReasonCardInUse = "CardInUse"
	// ReasonRDMAShared is a pool that refuses claims for RDMA, because the kernel is in its shared mode.
	ReasonRDMAShared = "RDMAShared"
	// ReasonNoEgressLimit and ReasonNoIngressLimit are a kernel that cannot limit the bandwidth in that direction.
	ReasonNoEgressLimit  = "NoEgressLimit"
	ReasonNoIngressLimit = "NoIngressLimit"
	// ReasonPoolUnhealthy is a pool in which no device is healthy.
	ReasonPoolUnhealthy = "PoolUnhealthy"
)

// Reasons of a parent beside Cilium. The problem lists the VLANs that it concerns.
const (
	// ReasonVLANFiltered means that Cilium drops the VLANs, and ReasonVLANMaybeFiltered that the agent guesses so.
	ReasonVLANFiltered      = "VLANFiltered"
	ReasonVLANMaybeFiltered = "VLANMaybeFiltered"
	// ReasonVLANLimit means that the agent refuses the VLANs, because a further VLAN interface would stop Cilium.
	ReasonVLANLimit = "VLANLimit"
	// ReasonTooManyVLANs warns that the existing VLAN interfaces endanger Cilium.
	ReasonTooManyVLANs = "TooManyVLANs"
)

// Reason is why an agent has not prepared or attached a device. A failure has one of its own only if the plugin must
// tell it from others, or knows more about the fix than the agent does, such as the template of the claim.
type Reason string

// Reasons of a claim, a pod or a device.
const (
	// Failed is any failure that has no other reason.
	Failed Reason = "Failed"
	// Refused is any other request that a pod cannot have, such as a fixed address that is taken. See [Refusal].
	Refused Reason = "Refused"

	InvalidClaim      Reason = "InvalidClaim"
	InvalidAnnotation Reason = "InvalidAnnotation"
	// CapabilityRefused is a container with a capability that the pool does not allow.
	CapabilityRefused Reason = "CapabilityRefused"

	// The errors with these reasons name their network with [InNetwork].
	NoNetwork        Reason = "NoNetwork"
	InvalidNetwork   Reason = "InvalidNetwork"
	NetworkConflict  Reason = "NetworkConflict"
	NamespaceRefused Reason = "NamespaceRefused"
	PoolRefused      Reason = "PoolRefused"
	NoAddress        Reason = "NoAddress"

	// NoRuntime is an agent without its NRI connection.
	NoRuntime  Reason = "NoRuntime"
	NoParent   Reason = "NoParent"
	DeviceGone Reason = "DeviceGone"
	// DeviceHeld is a device that a previous pod still has.
	DeviceHeld Reason = "DeviceHeld"

	// Attaching is an attach that still waits, for example for a lease.
	Attaching Reason = "Attaching"
	// NoDHCPServer and NoRouter are hosts that have not answered a device.
	NoDHCPServer Reason = "NoDHCPServer"
	NoRouter     Reason = "NoRouter"
	// NotMovedByCNI is a device of an AllocateOnly pool that is not in its pod.
	NotMovedByCNI      Reason = "NotMovedByCNI"
	InterfaceNameTaken Reason = "InterfaceNameTaken"
	RouteConflict      Reason = "RouteConflict"
	// OtherDeviceFailed is a device whose attach has stopped, because the pod cannot start anyway.
	OtherDeviceFailed Reason = "OtherDeviceFailed"
	// ContainerRefused is a container whose pod lacks a device.
	ContainerRefused Reason = "ContainerRefused"
)
