// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// The advice in this file does not name its node, so that callers can group the nodes that have the same trouble.

// CheckAgent is the fix for an agent that does not answer. The agent may run inside Cilium's.
const CheckAgent = "start the node's agent, or read its log; " + FindAgent

// FindAgent ends a fix that concerns an agent's pod.
const FindAgent = "to find it, run: " +
	"kubectl get pods -A -o wide -l 'app.kubernetes.io/name in (cilium-network-driver,cilium-agent)'"

// NoSlices is the trouble of a node whose agent has crashed. Kubelet deletes its slices before its status changes.
func NoSlices() advice.Advice {
	return advice.Advice{Cause: "the agent's ResourceSlices are missing", Fix: CheckAgent}
}

// EditConfig says how to make a change of a node's config that lasts.
func EditConfig(config *v2alpha1.CiliumNetworkDriverNodeConfig) string {
	if source := config.Annotations[v2alpha1.AnnotationClusterConfig]; source != "" {
		return editAdvice(config, "ndcc", source)
	}
	return editAdvice(config, "ndnc", config.Name)
}

// NotInEffect explains a ClusterConfig whose condition Ready is not true, and has that message.
func NotInEffect(c *v2alpha1.CiliumNetworkDriverClusterConfig, message string) advice.Advice {
	a := advice.Split(message, "correct the config: "+EditClusterConfig(c))
	a.Cause = "ClusterConfig " + c.Name + " is not in effect: " + a.Cause
	return a
}

// Advise adds the fix to a verdict on a node. It returns the zero value for a node that serves.
func Advise(config *v2alpha1.CiliumNetworkDriverNodeConfig, v serving.Verdict) advice.Advice {
	fix := CheckAgent
	switch {
	case v.State == serving.Serves:
		return advice.Advice{}
	case v.Reason == problem.ReasonInvalidConfig:
		fix = "correct the config: " + EditConfig(config)
	case v.Reason == problem.ReasonWaitingForNRI:
		fix = "start the container runtime with NRI enabled, and check the Helm value agent.nriSocketPath"
	case v.Reason == problem.ReasonRegistering, v.Reason == problem.ReasonRegistrationFailed:
		fix = "check that kubelet runs, and that the Helm value agent.kubeletRootDir is its directory"
	case v.Cause == serving.Unmet && v.State == serving.Waiting:
		fix = "wait for the change, or restore vfCount: " + EditConfig(config)
	case v.Cause == serving.Unmet:
		fix = "give the node a suitable NIC, or correct the config: " + EditConfig(config)
	case v.Cause == serving.Empty:
		fix = `look for the devices with "kubectl ndev", or correct the config: ` + EditConfig(config)
	case v.Cause == serving.Unhealthy:
		fix = "check the NIC, its cable and its switch port"
	case v.Cause == serving.NoRail:
		fix = "add that pool to the node's config"
	}
	return advice.Split(v.String(), fix)
}

// AgentTrouble returns why a node's agent is not ready. config is nil for a node that has none.
func AgentTrouble(config *v2alpha1.CiliumNetworkDriverNodeConfig) (_ advice.Advice, found bool) {
	if config == nil {
		return advice.Advice{
			Cause: "there is no NodeConfig, so the driver is disabled",
			Fix:   `make a ClusterConfig select the node ("kubectl get ndcc"), or create a NodeConfig with its name`,
		}, true
	}
	v := serving.Agent(config)
	return Advise(config, v), v.State != serving.Serves
}

// AgentOutage is [AgentTrouble] without the states in which the agent still prepares the devices of scheduled pods.
func AgentOutage(config *v2alpha1.CiliumNetworkDriverNodeConfig) (_ advice.Advice, found bool) {
	if config != nil && slices.Contains([]string{problem.ReasonInvalidConfig, problem.ReasonPublicationFailed},
		serving.Agent(config).Reason) {
		return advice.Advice{}, false
	}
	return AgentTrouble(config)
}

// IsFull reports whether pods have all devices of a pool.
func IsFull(pool v2alpha1.DevicePoolStatus) bool {
	return pool.Devices > 0 && pool.Free == 0 && pool.Allocated >= pool.Devices
}

// NamedNICTrouble returns what the agent reports against a NIC that the selector names.
func (s Selector) NamedNICTrouble(config *v2alpha1.CiliumNetworkDriverNodeConfig) advice.Advice {
	return Advise(config, serving.NICs(config, s.asksForNIC))
}

// Resize returns what the agent reports about a resize, which has unpublished the free VFs of the selector's pools.
// A PF with waitForDrain keeps them published until its node is cordoned.
func (s Selector) Resize(config *v2alpha1.CiliumNetworkDriverNodeConfig, cordoned bool) (_ advice.Advice, found bool) {
	for _, pf := range config.Status.PFs {
		if !cordoned && waitsForDrain(config, pf) {
			continue
		}
		for _, pool := range wishes.Pools(config) {
			port := poolfilter.Port{Manager: devicekind.SRIOV, NIC: pf.Name}
			if pf.State == v2alpha1.PFWaiting && serving.Draws(pool)(port) && s.MayUse(pool) {
				fix := "stop the users of its VFs, or restore vfCount: " + EditConfig(config)
				a := advice.Split(pf.Message, fix)
				if a.Fix != fix { // That one belongs to another wait of the PF, such as its MTU's.
					a.Fix += "; " + fix
				}
				return a, true
			}
		}
	}
	return advice.Advice{}, false
}

// waitsForDrain is false only for a pending resize without waitForDrain. Networks and changes of the MTU always wait.
func waitsForDrain(config *v2alpha1.CiliumNetworkDriverNodeConfig, pf v2alpha1.PFStatus) bool {
	waits := func(waitForDrain bool, resize string, vfCount int32) bool {
		return waitForDrain || resize != v2alpha1.ResizeWhenFree || vfCount == pf.VFs
	}
	if m := config.Spec.DeviceManagerConfigs; m != nil && m.SRIOV != nil {
		for i, entry := range m.SRIOV.Ifaces {
			if pf.Entry == fmt.Sprintf("sriov.ifaces[%d]", i) {
				return waits(entry.WaitForDrain, entry.Resize, entry.VfCount)
			}
		}
		for i, entry := range m.SRIOV.PFSelectors {
			if pf.Entry == fmt.Sprintf("sriov.pfSelectors[%d]", i) {
				return waits(entry.WaitForDrain, entry.Resize, entry.VfCount)
			}
		}
	}
	return pf.Entry == wishes.PFEntry
}

// NICOf returns the host interface through which a device sends: its PF, its parent or the device itself.
func NICOf(d *resourceapi.Device) string {
	return cmp.Or(Attribute(d, "pfName"), Attribute(d, "kernelIfName"), d.Name)
}

// TaintTrouble explains the first taint that keeps the scheduler from allocating a device.
func TaintTrouble(d *resourceapi.Device, tolerations []resourceapi.DeviceToleration) (_ advice.Advice, found bool) {
	for _, taint := range d.Taints {
		tolerates := func(t resourceapi.DeviceToleration) bool { return resourceclaim.ToleratesTaint(t, taint) }
		if taint.Effect != resourceapi.DeviceTaintEffectNone && !slices.ContainsFunc(tolerations, tolerates) {
			return ExplainTaint(taint.Key, NICOf(d)), true
		}
	}
	return advice.Advice{}, false
}

// ExplainTaint puts the taint of a NIC's device into words.
func ExplainTaint(key, nic string) advice.Advice {
	cause := "has a device with the taint " + key
	fix := `delete the rule that sets it ("kubectl get devicetaintrules"), or tolerate the taint in the claim`
	switch path.Base(key) {
	case "pf-down":
		cause = "is down"
		fix = "on the node, run: ip link set " + nic + " up"
	case "no-carrier":
		cause = "has no carrier"
		fix = "check its cable and its switch port"
	case "link-missing", "driver-gone":
		cause = "has a device without an interface or a driver"
		fix = "read dmesg on the node, and bind the driver again"
	case "duplicate-mac":
		cause = "has two functions with one MAC address"
		fix = "on the node, run: ip link set " + nic + " vf N mac ADDRESS"
	case "slow-link":
		cause = "has become slower"
		fix = "check its cable, or restart the agent if the speed is intended"
	case "lease-lost":
		cause = "has a device whose DHCP lease has ended"
		fix = "check the DHCP server"
	case "failing", "vlan-filtered":
		fix = `remove the cause that "kubectl describe ndnc" shows`
	}
	return advice.Advice{Cause: nic + " " + cause, Fix: fix}
}
