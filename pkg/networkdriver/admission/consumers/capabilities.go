// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// capability ranks the Linux capabilities that let a container do more with a device than use it. A greater value is
// more dangerous.
type capability int

const (
	none capability = iota
	// netRaw can open raw sockets, whose frames package antispoof checks if the kernel can.
	netRaw
	// netAdmin can create links on top of the device, which can outlive the pod.
	netAdmin
)

// String returns the capability's name in a pool's podCapabilities.
func (c capability) String() string {
	return [...]string{v2alpha1.CapabilitiesNone, v2alpha1.CapabilitiesNetRaw, v2alpha1.CapabilitiesNetAdmin}[c]
}

// container is a container of a pod.
type container struct {
	name string
	has  capability
	// ephemeral is true for an ephemeral container, and idle for an ephemeral container that is not running.
	ephemeral, idle bool
	privileged      bool
}

func newContainer(pod *corev1.Pod, name string, s *corev1.SecurityContext) container {
	return container{name: name, has: capabilityOf(pod, s), privileged: s != nil && ptr.Deref(s.Privileged, false)}
}

func containersOf(pod *corev1.Pod) (all []container) {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		all = append(all, newContainer(pod, c.Name, c.SecurityContext))
	}
	for _, c := range pod.Spec.EphemeralContainers {
		runs := slices.ContainsFunc(pod.Status.EphemeralContainerStatuses, func(s corev1.ContainerStatus) bool {
			return s.Name == c.Name && s.State.Running != nil
		})
		added := newContainer(pod, c.Name, c.SecurityContext)
		added.ephemeral = true
		added.idle = !runs
		all = append(all, added)
	}
	return all
}

// capabilityOf returns the highest capability that any runtime would give the container. A container that is privileged
// in the node's user namespace is not a tenant, because it can reach every device anyway.
func capabilityOf(pod *corev1.Pod, s *corev1.SecurityContext) capability {
	if s == nil {
		return netRaw
	}
	privileged := ptr.Deref(s.Privileged, false)
	lists := ptr.Deref(s.Capabilities, corev1.Capabilities{})
	switch {
	case privileged && ptr.Deref(pod.Spec.HostUsers, true):
		return none
	// Some runtimes accept names with the CAP_ prefix in add, while others ignore them in drop.
	case privileged, names(lists.Add, "ALL", "CAP_ALL", "NET_ADMIN", "CAP_NET_ADMIN"):
		return netAdmin
	case names(lists.Drop, "ALL", "NET_RAW") && !names(lists.Add, "NET_RAW", "CAP_NET_RAW"):
		return none
	}
	return netRaw
}

// names reports whether the list contains one of the spellings, ignoring case.
func names(list []corev1.Capability, spellings ...string) bool {
	return slices.ContainsFunc(list, func(c corev1.Capability) bool { return slices.Contains(spellings, strings.ToUpper(string(c))) })
}

// ofNetwork returns the podCapabilities with which the device has joined its network, or "".
func ofNetwork(row *tables.DRAAllocation) string {
	return cmp.Or(row.Config.Joined, &types.Network{}).PodCapabilities
}

// PoolOf returns the device's pool. Networks share a pool that the agent has added, so its podCapabilities are those
// of the device's own network.
func (ch *Checker) PoolOf(row *tables.DRAAllocation) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	pool := ch.Pool(ch.Governing(row))
	switch own := ofNetwork(row); {
	case own != "" && (pool.Wished || pool.PoolName == ""):
		pool.PodCapabilities = own
	case pool.Wished && ch.isOnNodeNIC(row):
		pool.PodCapabilities = v2alpha1.CapabilitiesNone
	}
	return pool
}

// isOnNodeNIC reports whether the device's pod could pose as the node. The device itself knows that only once it is set
// up, and its parent only while the inventory has it.
func (ch *Checker) isOnNodeNIC(row *tables.DRAAllocation) bool {
	parent, _, found := ch.Devices.Get(ch.DB.ReadTxn(), tables.DeviceByName(row.Inventoried()))
	return found && parent.IsNodeNIC() || device.IsOnNodeNIC(row.PreparedDevice)
}

// allowed returns the highest capability that the device's pod may have, and the reason for that limit, if any. A
// network can lower the limit of a pool that someone has written.
func (ch *Checker) allowed(row *tables.DRAAllocation) (most capability, why string) {
	most, why = allowedBy(ch.PoolOf(row), row)
	for lower := range most {
		if lower.String() == ofNetwork(row) {
			return lower, "the network's device.podCapabilities is " + lower.String()
		}
	}
	return most, why
}

func allowedBy(pool v2alpha1.CiliumNetworkDriverDevicePoolConfig, row *tables.DRAAllocation) (most capability, why string) {
	for most := range netAdmin + 1 {
		switch {
		case pool.PodCapabilities != most.String():
		case pool.Wished:
			return most, "the network's device.podCapabilities is " + pool.PodCapabilities
		default:
			return most, "its podCapabilities field is " + pool.PodCapabilities
		}
	}
	parent := device.ShareOf(row.PreparedDevice)
	shared := parent != ""
	switch {
	case row.Manager == types.DeviceManagerTypeBridge && pool.Claims != v2alpha1.ClaimsAny:
		return none, "on a bridge the pod could forge the addresses of other pods"
	case row.Manager == types.DeviceManagerTypeBridge:
		return netRaw, "on a bridge the pod could create a loop"
	case shared && pool.Claims != v2alpha1.ClaimsAny:
		return none, "on a macvlan or ipvlan parent nothing would confine the pod to its network"
	case shared:
		return netRaw, "on a macvlan or ipvlan parent the pod could read the frames of other pods, even after it terminates"
	case row.Config.AllocateOnly:
		return netRaw, "the pod could hide a link that outlives it and stays in the CNI plugin's VLAN"
	}
	return netAdmin, ""
}

// check returns an error if the container must not run in the device's pod.
func (ch *Checker) check(c container, row *tables.DRAAllocation) error {
	most, why := ch.allowed(row)
	if c.has <= most {
		return nil
	}
	name := "NET_ADMIN"
	remedy := "do without it"
	if c.has == netRaw {
		name = "NET_RAW"
		remedy = "name it in the container's securityContext.capabilities.drop"
	}
	pool := ch.Governing(row)
	setting := "the pool's podCapabilities"
	if ch.Pool(pool).Wished || ofNetwork(row) == most.String() {
		setting = "the network's device.podCapabilities"
	}
	return problem.CapabilityRefused.Wrap(
		problem.Errorf("container %s has %s, which pods with devices of pool %s may not have (%s)", c.name, name, pool, why).
			Fix("%s, or set %s: %s", remedy, setting, c.has))
}

// Permit returns an error if a container of the pod has a capability that the device's pool does not allow. It asks the
// API server only if the pool sets a limit and the pod is not known yet. Ephemeral containers that are not running are
// checked when they start.
func (ch *Checker) Permit(ctx context.Context, row *tables.DRAAllocation) error {
	if most, _ := ch.allowed(row); most == netAdmin {
		return nil
	}
	kept, _ := ch.pods.of(row.PodUID)
	containers := kept.containers
	if len(containers) == 0 {
		pod, err := ch.ask(ctx, row)
		if err != nil {
			return fmt.Errorf("read which capabilities pod %s has, which pool %s limits: %w", row.Pod(), row.Pool, err)
		}
		containers = containersOf(pod)
	}
	for _, c := range containers {
		if c.idle {
			continue
		}
		if err := ch.check(c, row); err != nil {
			return err
		}
	}
	return nil
}

// permitLate checks a container that was added after Permit, or a container whose pod gets the device by reassignment.
func (ch *Checker) permitLate(pod spec, name string, row *tables.DRAAllocation) error {
	if err := checkStrictPolicy(pod, name, row); err != nil {
		return err
	}
	i := slices.IndexFunc(pod.containers, func(c container) bool { return c.name == name })
	if i >= 0 {
		switch c := pod.containers[i]; {
		case c.ephemeral && c.has == netAdmin && device.IsOnNodeNIC(row.PreparedDevice): // The pool may have changed.
			return problem.CapabilityRefused.Wrap(problem.Errorf(
				"container %s has NET_ADMIN, with which it could take the node's addresses through ipvlan", name).
				Fix("do without it"))
		case c.ephemeral:
			return ch.check(c, row)
		}
	} else if most, _ := ch.allowed(row); most < netAdmin || device.IsOnNodeNIC(row.PreparedDevice) {
		return fmt.Errorf("the agent has not yet read the capabilities of container %s from the API server, and pool %s limits them", name, row.Pool)
	}
	return nil
}
