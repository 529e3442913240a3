// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

type poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig

// Capability ranks the Linux capabilities that let a container do more with a device than use it. A greater value is
// more dangerous.
type Capability int

const (
	// NoCapability can only use the device.
	NoCapability Capability = iota
	// NetRaw can open raw sockets, whose frames package antispoof checks if the kernel can.
	NetRaw
	// NetAdmin can create links on top of the device, which can outlive the pod.
	NetAdmin
)

// String returns the capability's name in a pool's podCapabilities.
func (c Capability) String() string {
	switch c {
	case NetRaw:
		return v2alpha1.CapabilitiesNetRaw
	case NetAdmin:
		return v2alpha1.CapabilitiesNetAdmin
	}
	return v2alpha1.CapabilitiesNone
}

// LinuxName returns the name that a container's securityContext has for the capability.
func (c Capability) LinuxName() string {
	switch c {
	case NetRaw:
		return "NET_RAW"
	case NetAdmin:
		return "NET_ADMIN"
	}
	return ""
}

// CapabilityOf returns the highest capability that any runtime would give the container. A container that is privileged
// in the node's user namespace is not a tenant, because it can reach every device anyway.
func CapabilityOf(pod *corev1.Pod, s *corev1.SecurityContext) Capability {
	if s == nil {
		return NetRaw
	}
	privileged := ptr.Deref(s.Privileged, false)
	lists := ptr.Deref(s.Capabilities, corev1.Capabilities{})
	switch {
	case privileged && ptr.Deref(pod.Spec.HostUsers, true):
		return NoCapability
	// Some runtimes accept names with the CAP_ prefix in add, while others ignore them in drop.
	case privileged, names(lists.Add, "ALL", "CAP_ALL", "NET_ADMIN", "CAP_NET_ADMIN"):
		return NetAdmin
	case names(lists.Drop, "ALL", "NET_RAW") && !names(lists.Add, "NET_RAW", "CAP_NET_RAW"):
		return NoCapability
	}
	return NetRaw
}

// names reports whether the list contains one of the spellings, ignoring case.
func names(list []corev1.Capability, spellings ...string) bool {
	for _, c := range list {
		if slices.Contains(spellings, strings.ToUpper(string(c))) {
			return true
		}
	}
	return false
}

// PodCapabilities returns the podCapabilities with which the device has joined its network, or "".
func PodCapabilities(c claimconfig.DeviceConfig) string {
	if c.Joined == nil {
		return ""
	}
	return c.Joined.PodCapabilities
}

// PoolFor returns a pool as it applies to one device. Networks share a pool that the agent has added, so its
// podCapabilities are those of the device's own network.
func PoolFor(c claimconfig.DeviceConfig, pool poolConfig, isOnNodeNIC func() bool) poolConfig {
	switch own := PodCapabilities(c); {
	case own != "" && (pool.Wished || pool.PoolName == ""):
		pool.PodCapabilities = own
	case pool.Wished && isOnNodeNIC():
		pool.PodCapabilities = v2alpha1.CapabilitiesNone
	}
	return pool
}

// Allowed returns the highest capability that the device's pod may have, and the reason for that limit, if any. The
// pool is the result of [PoolFor]. A network can lower the limit of a pool that someone has written.
func Allowed(c claimconfig.DeviceConfig, d Facts, pool poolConfig) (most Capability, why string) {
	most, why = allowedBy(pool, &c, &d)
	for lower := range most {
		if lower.String() == PodCapabilities(c) {
			return lower, "the network's device.podCapabilities is " + lower.String()
		}
	}
	return most, why
}

func allowedBy(pool poolConfig, c *config, d *Facts) (most Capability, why string) {
	for most := range NetAdmin + 1 {
		switch {
		case pool.PodCapabilities != most.String():
		case pool.Wished:
			return most, "the network's device.podCapabilities is " + pool.PodCapabilities
		default:
			return most, "its podCapabilities field is " + pool.PodCapabilities
		}
	}
	isBridge := d.Kind != nil && d.Kind.Name == devicekind.Bridge
	switch {
	case isBridge && pool.Claims != v2alpha1.ClaimsAny:
		return NoCapability, "on a bridge the pod could forge the addresses of other pods"
	case isBridge:
		return NetRaw, "on a bridge the pod could create a loop"
	case d.ShareOf != "" && pool.Claims != v2alpha1.ClaimsAny:
		return NoCapability, "on a macvlan or ipvlan parent nothing would confine the pod to its network"
	case d.ShareOf != "":
		return NetRaw, "on a macvlan or ipvlan parent the pod could read the frames of other pods, " +
			"even after it terminates"
	case c.AllocateOnly:
		return NetRaw, "the pod could hide a link that outlives it and stays in the CNI plugin's VLAN"
	}
	return NetAdmin, ""
}

// CheckPod returns why a new pod with this spec could not have the device. most is the result of [Allowed].
func CheckPod(c claimconfig.DeviceConfig, most Capability, pod *corev1.Pod) Refusals {
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		s := container.SecurityContext
		has := CapabilityOf(pod, s)
		isPrivileged := s != nil && ptr.Deref(s.Privileged, false)
		switch {
		case has > most:
			return Refusals{{Topic: Capabilities,
				Cause: fmt.Sprintf("container %s has %s, which podCapabilities: %s refuses",
					container.Name, has.LinuxName(), most),
				Fix: "drop that capability, or set the network's device.podCapabilities to " + has.String()}}
		case IsStrict(c) && (has != NoCapability || isPrivileged):
			return Refusals{{Topic: Policy, Fix: useBestEffort,
				Cause: "a Strict policy refuses container " + container.Name +
					", which is privileged or has NET_RAW or NET_ADMIN"}}
		}
	}
	return nil
}
