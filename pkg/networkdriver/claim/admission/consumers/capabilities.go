// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

type capability = devicefit.Capability

const none, netRaw, netAdmin = devicefit.NoCapability, devicefit.NetRaw, devicefit.NetAdmin

// container is a container of a pod.
type container struct {
	name string
	has  capability
	// ephemeral is true for an ephemeral container, and idle for an ephemeral container that is not running.
	ephemeral, idle bool
	privileged      bool
}

func newContainer(pod *corev1.Pod, name string, s *corev1.SecurityContext) container {
	return container{name: name, has: devicefit.CapabilityOf(pod, s), privileged: s != nil && ptr.Deref(s.Privileged, false)}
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

// PoolOf returns the device's pool, with the podCapabilities that apply to the device.
func (ch *Checker) PoolOf(row *tables.DRAAllocation) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	return devicefit.PoolFor(row.Config, ch.Pool(ch.Governing(row)), func() bool { return ch.isOnNodeNIC(row) })
}

// isOnNodeNIC reports whether the device's pod could pose as the node. The device itself knows that only once it is set
// up, and its parent only while the inventory has it.
func (ch *Checker) isOnNodeNIC(row *tables.DRAAllocation) bool {
	parent, _, found := ch.Devices.Get(ch.DB.ReadTxn(), tables.DeviceByName(row.Inventoried()))
	return found && parent.IsNodeNIC() || device.IsOnNodeNIC(row.PreparedDevice)
}

// allowed returns the highest capability that the device's pod may have, and the reason for that limit, if any.
func (ch *Checker) allowed(row *tables.DRAAllocation) (most capability, why string) {
	d := devicefit.Facts{Kind: new(devicekind.Of(row.Manager)), ShareOf: device.ShareOf(row.PreparedDevice)}
	return devicefit.Allowed(row.Config, d, ch.PoolOf(row))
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
	if ch.Pool(pool).Wished || devicefit.PodCapabilities(row.Config) == most.String() {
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
