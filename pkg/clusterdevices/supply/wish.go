// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file is about networks that name their device. The fix for those is in the network, and not in a config.

// IsFor reports whether an agent publishes a device for the wish.
func IsFor(d *resourceapi.Device, wish *v2alpha1.Wish) bool {
	return Attribute(d, resourceapi.QualifiedName(wish.Attribute)) == wishes.Marked
}

// RefusesNetRaw reports whether the wish gives the devices of a node only to pods that drop NET_RAW.
func RefusesNetRaw(wish *v2alpha1.Wish, on serving.Wish) bool {
	if wish.PodCapabilities != "" {
		return wish.PodCapabilities == v2alpha1.CapabilitiesNone
	}
	return slices.ContainsFunc(on.NICs, func(nic v2alpha1.NICStatus) bool { return nic.NodeNIC })
}

// AdviseFor is [Advise] for a verdict on a network.
func AdviseFor(n *v2alpha1.CiliumNetworkDriverNetwork, config *v2alpha1.CiliumNetworkDriverNodeConfig, v serving.Verdict,
) advice.Advice {
	isAboutDevice := v.Cause == serving.Skipped || v.Cause == serving.Unmet || v.Cause == serving.Empty
	switch {
	case n.Spec.Device == nil || !isAboutDevice:
		return Advise(config, v)
	case v.State == serving.Waiting:
		return advice.Split(v.String(), "wait for the change, or restore spec.device of network "+n.Name+EditNetwork(n))
	}
	return advice.Split(v.String(), "correct the NIC or the nodeSelector in spec.device of network "+n.Name+EditNetwork(n))
}

// NotConfigured is the trouble of a network whose wish is missing on a node that it may select.
func NotConfigured(n *v2alpha1.CiliumNetworkDriverNetwork) advice.Advice {
	if n.Status.ObservedGeneration == n.Generation && serving.HasNoNodes(n.Status.Conditions) {
		return advice.Advice{
			Cause: "the operator has found no node for network " + n.Name,
			Fix: "add or label a node that has the NIC, or correct spec.device.nodeSelector; " +
				`"kubectl get ciliumnodes --show-labels" lists the nodes that the operator sees`,
		}
	}
	return advice.Advice{
		Cause: "the operator has not configured a node for network " + n.Name,
		Fix: `check that the operator runs, and that "kubectl get ciliumnodes --show-labels" has a node that ` +
			"spec.device.nodeSelector selects",
	}
}
