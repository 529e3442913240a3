// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// This file finds out whether a running pod could get its device again after its network has changed. It asks twice:
// for the same claim, which the agent prepares again after a reboot of the node, and for the new claim of a recreated
// pod.
//
// For example, a pod has a macvlan device on eth1, whose MTU is 1500, and the network's MTU rises from 1500 to 9000.
// The agent would refuse both claims, so the difference says that the pod will not survive a reboot, and that a
// recreated pod would not start. If the device is a VF, and the agent is waiting to raise the MTU of its PF to 9000,
// neither claim counts as refused. The difference then says that all pods on the PF must stop first.

// fit asks package devicefit whether a prepared device could have the present settings of its network.
type fit struct {
	// had is what the device was prepared with. rebooted is what the same claim would get now. recreated is for a new
	// claim, which also gets the present parameters of the network's class.
	had, rebooted, recreated claimconfig.DeviceConfig
	// devices has an item for each NIC that the device may be on, because a record does not name its NIC.
	devices     []devicefit.Facts
	isOnNodeNIC bool
	pool        v2alpha1.CiliumNetworkDriverDevicePoolConfig
	// awaitsDrain is true if the device needs an MTU that its PF gets only when no pod uses it.
	awaitsDrain bool
	// pod may be nil.
	pod *corev1.Pod
}

// newFit takes the network, and its spec as it is on the device's rail.
func (d Device) newFit(r record, request string, network *v2alpha1.CiliumNetworkDriverNetwork, spec *networkSpec,
	known Cluster,
) fit {
	f := fit{had: r.DeviceConfig, rebooted: r.DeviceConfig, pod: d.Pod}
	f.rebooted.Joined = devicefit.Settings(&network.Spec, spec)
	f.rebooted.Userspace = r.isPrebound // The driver that a claim asks for can change with its class.
	f.recreated = f.rebooted
	if d.hasOwnClass(request, network) {
		f.recreated = devicefit.WithClass(f.rebooted, spec).Override(d.ownParameters(request))
	}

	node, pool, _ := strings.Cut(d.Pool, "/")
	config := cmp.Or(known.Config(node), &v2alpha1.CiliumNetworkDriverNodeConfig{})
	manager := r.manager
	nics := serving.PoolStatus(config, pool).NICs
	var comingMTU int32
	f.pool.Claims = v2alpha1.ClaimsAny // An unknown pool must cause no refusal.
	if wish := spec.Wish(); wish != nil {
		f.pool = wishes.Pool(wish)
		manager = wishes.PortOf(wish).Manager
		nics = nil
		if status := wishes.StatusOf(config, wish.Key); status != nil {
			nics = status.NICs
		}
		if serving.WishOf(config, wish).RaisesMTU {
			comingMTU = wish.SRIOV.MTU
		}
	}
	for _, p := range wishes.Pools(config) {
		if p.PoolName == pool {
			f.pool = p
		}
	}
	for _, nic := range nicsOf(manager, nics) {
		if nic.MaxMTU != 0 && nic.MaxMTU < comingMTU {
			f.awaitsDrain = f.awaitsDrain || f.recreated.MTU() > int(nic.MaxMTU)
			nic.MaxMTU = comingMTU
		}
		f.devices = append(f.devices, devicefit.OnNIC(spec, nic))
		f.isOnNodeNIC = f.isOnNodeNIC || nic.NodeNIC
	}
	return f
}

// nicsOf returns the NICs of one device manager. If the node reports none, it returns one NIC without limits.
func nicsOf(manager string, all []v2alpha1.NICStatus) (nics []v2alpha1.NICStatus) {
	for _, nic := range all {
		if nic.Manager == manager {
			nics = append(nics, nic)
		}
	}
	if len(nics) == 0 {
		return []v2alpha1.NICStatus{{Manager: manager, Name: "its NIC"}}
	}
	return nics
}

func (f fit) differences() (found List) {
	atReboot := f.refusals(f.rebooted)
	forNewPod := f.refusals(f.recreated)
	for _, r := range atReboot {
		outlook := Starts
		if len(forNewPod.About(r.Topic)) > 0 {
			outlook = Fails
		}
		d := lostAtReboot(outlook, "%s", r.Cause)
		d.Topic = r.Topic
		found = append(found, d)
	}
	for _, r := range forNewPod {
		if len(atReboot.About(r.Topic)) == 0 {
			found = append(found, Difference{Text: noRestart + ", because " + r.Cause, Recreated: Fails})
		}
	}
	if f.awaitsDrain {
		found = append(found, Difference{Recreated: AfterDrain,
			Text: "its PF gets the new MTU only after all pods on it have stopped"})
	}
	if f.pod == nil {
		found = append(found, f.dependsOnContainers()...)
	}
	for _, doubt := range devicefit.NewDoubts(f.had, f.recreated) {
		found = append(found, Difference{Recreated: MayFail,
			Text: "a recreated pod may not start, because " + doubt.Cause})
	}
	return found
}

// refusals returns those for the first NIC, unless another NIC has none.
func (f fit) refusals(c claimconfig.DeviceConfig) (found devicefit.Refusals) {
	for _, device := range slices.Backward(f.devices) {
		found = devicefit.Check(c, device)
		if len(found) == 0 {
			break
		}
	}
	if err := c.CheckKept(); err != nil {
		found = append(found, devicefit.Refusal{Topic: devicefit.Parameters,
			Cause: "its keepAddresses does not suit the network's subnets"})
	}
	if f.pod != nil {
		found = append(found, devicefit.CheckPod(c, f.loweredTo(), f.pod)...)
	}
	return found
}

// loweredTo returns the highest capability that the network now allows, if that is less than before. Otherwise it
// returns no limit, because the pod has started under that one.
func (f fit) loweredTo() devicefit.Capability {
	allowed := func(c claimconfig.DeviceConfig) devicefit.Capability {
		pool := devicefit.PoolFor(c, f.pool, func() bool { return f.isOnNodeNIC })
		most, _ := devicefit.Allowed(c, f.devices[0], pool)
		return most
	}
	if now := allowed(f.rebooted); now < allowed(f.had) {
		return now
	}
	return devicefit.NetAdmin
}

// dependsOnContainers stands for [devicefit.CheckPod] if the pod is unknown.
func (f fit) dependsOnContainers() List {
	var condition string
	switch most := f.loweredTo(); {
	case devicefit.IsStrict(f.rebooted) && !devicefit.IsStrict(f.had):
		condition = "is privileged or has NET_RAW or NET_ADMIN, which a Strict policy refuses"
	case most < devicefit.NetAdmin:
		condition = fmt.Sprintf("has %s, which podCapabilities: %s refuses", (most + 1).LinuxName(), most)
	default:
		return nil
	}
	return List{{Text: noReboot + " if a container " + condition, FailsAfterReboot: true, Recreated: MayFail,
		DependsOnPod: true}}
}

// notServed returns what else speaks against recreating a pod that has these differences.
func (d Device) notServed(found List, network *v2alpha1.CiliumNetworkDriverNetwork, known Cluster) List {
	if len(found) == 0 || found.Recreated() == Fails {
		return nil
	}
	kinds := []string{v2alpha1.ConditionReady}
	// A node that waits for a drain does not serve until then.
	if !slices.ContainsFunc(found, func(d Difference) bool { return d.Recreated == AfterDrain }) {
		kinds = append(kinds, v2alpha1.ConditionServing)
	}
	for _, kind := range kinds {
		c := meta.FindStatusCondition(network.Status.Conditions, kind)
		if c != nil && c.Status == metav1.ConditionFalse && c.ObservedGeneration == network.Generation {
			return List{{Text: noRestart + ", because the network is not " + kind, Recreated: Fails}}
		}
	}
	node, _, _ := strings.Cut(d.Pool, "/")
	config := known.Config(node)
	if config == nil || found.Recreated() == MayFail {
		return nil
	}
	if _, v := serving.Of(config).Network(&network.Spec, network.Spec.Wish()); v.State == serving.Failed {
		return List{{Recreated: MayFail,
			Text: "a recreated pod needs another node, because its own does not serve the network"}}
	}
	return nil
}
