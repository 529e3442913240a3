// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file explains why a node publishes no device that matches a request. It follows the way of a device from the
// configs to the ResourceSlices, and stops at the first thing that is missing.
//
// For example, a request selects the pool fast, and node-1 publishes no such device:
//
//  1. If the node's NodeConfig lacks that pool, the cause may be in a ClusterConfig that has the pool: it is not in
//     effect, or has the pool only for other nodes. Otherwise the finding lists the pools that the node has.
//  2. If the NodeConfig has the pool, its status may show that the agent is down, or why the pool is empty.
//  3. If the status shows nothing, the node may have no ResourceSlices at all.
//  4. Otherwise the selector matches none of the pool's devices.
//
// A network that names its NIC in spec.device needs no written pool. Its request to the node is called a wish, and
// unmetWish explains it before these steps.

// absence explains why a node publishes no matching device.
func (t *diagnoser) absence(d *demand, node *corev1.Node) obstacle {
	config := t.configs[node.Name]
	mismatch := advice.Advice{Cause: "no device matches " + d.Selector.String(), Fix: t.correctSelector(d)}
	if len(d.Selectors) > 0 { // The claim's author has written a part of it.
		mismatch.Cause = "no device matches " + strconv.Quote(d.Selector.String())
	}
	if d.Selector.IsForOtherDriver() {
		mismatch.Fix += ", or check the driver that it names"
		return notOffered(mismatch, noSuchPool)
	}
	if !t.configsRead {
		mismatch.Fix += "; " + askViewer
		return obstacle{Advice: mismatch, kind: Unknown, distance: noSuchPool}
	}
	if o := t.unmetWish(d, node); o.Cause != "" {
		return o
	}
	agent, _ := supply.AgentTrouble(config)
	if config == nil {
		return t.missingPool(d, node, agent, noConfig)
	}
	if !slices.ContainsFunc(wishes.Pools(config), d.Selector.MayUse) {
		var pools []string
		for _, pool := range wishes.Pools(config) {
			pools = append(pools, pool.PoolName)
		}
		mismatch.Cause += "; the node's pools are: " + cmp.Or(advice.Some(pools), "none")
		mismatch.Fix += ", or add the pool: " + supply.EditConfig(config)
		if unmet := t.unmetField(d, config); !unmet.IsEmpty() {
			return t.missingPool(d, node, unmet, noSuchPool)
		}
		return t.missingPool(d, node, mismatch, noSuchPool)
	}
	reported := agent
	if reported.IsEmpty() {
		reported = emptyPool(d.Selector, config)
	}
	if reported.IsEmpty() {
		reported = d.Selector.NamedNICTrouble(config)
	}
	if reported.Cause != "" {
		return notServed(reported)
	}
	if !t.publishing[config.Name] {
		return notServed(supply.NoSlices())
	}
	if group := t.otherGroup(d, node); !group.IsEmpty() {
		return notOffered(group, noSuchPool)
	}
	if unmet := t.unmetField(d, config); !unmet.IsEmpty() {
		return notOffered(unmet, noSuchPool)
	}
	mismatch.Fix += `; "kubectl get resourceslices -o yaml" shows the devices' attributes`
	return notOffered(mismatch, noSuchPool)
}

// notOffered is the obstacle of a node that nobody has configured for what the pod asks for.
func notOffered(a advice.Advice, far distance) obstacle {
	return obstacle{Advice: a, kind: Mistake, distance: far}
}

// notServed is the obstacle of a node that should have the devices.
func notServed(a advice.Advice) obstacle {
	return obstacle{Advice: a, kind: Fault, distance: poolEmpty}
}

// missingPool explains a node without the demand's pool by the ClusterConfigs, or else with the fallback.
func (t *diagnoser) missingPool(d *demand, node *corev1.Node, fallback advice.Advice, far distance) obstacle {
	if a := t.unappliedConfig(d, node); a.Cause != "" {
		return obstacle{Advice: a, kind: Fault, distance: far}
	}
	if group := t.otherGroup(d, node); !group.IsEmpty() {
		return notOffered(group, far)
	}
	return notOffered(fallback, far)
}

// unmetWish explains why a node has no device for the class of a network that names its NIC. The result has no cause
// for another class, and for a node that serves the network.
func (t *diagnoser) unmetWish(d *demand, node *corev1.Node) obstacle {
	n := t.generating(networkInClassName(d.Class))
	config := t.configs[node.Name]
	if n == nil || n.Spec.Device == nil {
		return obstacle{}
	}
	wish := n.Spec.Wish()
	selector := n.Spec.Device.NodeSelector.AsLabelSelector()
	switch {
	case excludes(selector, node):
		return notOffered(advice.Advice{
			Cause: "network " + n.Name + " is only for the nodes with the labels " + metav1.FormatLabelSelector(selector),
			Fix:   "give those labels to a node that has the NIC, or correct spec.device.nodeSelector" + supply.EditNetwork(n),
		}, noSuchPool)
	case config == nil || !wishes.Has(config, wish):
		return notServed(supply.NotConfigured(n))
	}
	return notServed(supply.AdviseFor(n, config, serving.WishOf(config, wish).Judge(&n.Spec)))
}

// editDevices says where to give a node more devices for a demand.
func (t *diagnoser) editDevices(d *demand, config *v2alpha1.CiliumNetworkDriverNodeConfig) string {
	if n := t.generating(networkInClassName(d.Class)); n != nil && n.Spec.Device != nil &&
		!slices.ContainsFunc(config.Spec.Pools, func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
			return serving.Draws(p)(wishes.PortOf(n.Spec.Wish()))
		}) {
		return " in spec.device of network " + n.Name + supply.EditNetwork(n)
	}
	return ": " + supply.EditConfig(config)
}

// emptyPool explains an empty pool that the selector names. Any other pool counts only if none has devices.
func emptyPool(selector supply.Selector, config *v2alpha1.CiliumNetworkDriverNodeConfig) (first advice.Advice) {
	allEmpty := true
	for _, pool := range wishes.Pools(config) {
		verdict := serving.Devices(config, pool)
		a := supply.Advise(config, verdict)
		empty := serving.PoolStatus(config, pool.PoolName).Devices == 0
		switch {
		case !selector.MayUse(pool):
		case empty && selector.AsksFor(pool):
			return a
		default:
			if first.IsEmpty() {
				first = a
			}
			allEmpty = allEmpty && empty
		}
	}
	if !allEmpty {
		return advice.Advice{}
	}
	return first
}

// groupFor returns the node group of a ClusterConfig that adds a pool which the selector names, or nil.
func groupFor(selector supply.Selector, c *v2alpha1.CiliumNetworkDriverClusterConfig) *v2alpha1.NodeGroup {
	for i, group := range c.Spec.NodeGroups {
		var added v2alpha1.CiliumNetworkDriverNodeConfigSpec
		_ = json.Unmarshal(group.Patch.Raw, &added) // The operator reports an invalid patch.
		for _, pool := range added.Pools {
			if selector.AsksFor(pool) {
				return &c.Spec.NodeGroups[i]
			}
		}
	}
	return nil
}

// otherGroup finds a node group that has the demand's pool, but not the node.
func (t *diagnoser) otherGroup(d *demand, node *corev1.Node) advice.Advice {
	for _, c := range t.clusterConfigs {
		if group := groupFor(d.Selector, c); group != nil && excludes(&group.NodeSelector, node) {
			return advice.Advice{
				Cause: "ClusterConfig " + c.Name + " has these devices only for the nodes with the labels " +
					metav1.FormatLabelSelector(&group.NodeSelector),
				Fix: "give those labels to a node that has the NIC",
			}
		}
	}
	return advice.Advice{}
}

// excludes reports whether a node lacks the labels of a selector. The operator reports an invalid selector.
func excludes(selector *metav1.LabelSelector, node *corev1.Node) bool {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return selector != nil && err == nil && !parsed.Matches(labels.Set(node.Labels))
}

// unappliedConfig returns why a ClusterConfig with a pool for the demand has no effect on a node that lacks the pool, if
// there is such a config.
func (t *diagnoser) unappliedConfig(d *demand, node *corev1.Node) advice.Advice {
	for _, c := range t.clusterConfigs {
		forAll := slices.ContainsFunc(c.Spec.Spec.Pools, d.Selector.MayUse)
		group := groupFor(d.Selector, c)
		switch ready := meta.FindStatusCondition(c.Status.Conditions, v2alpha1.ConditionReady); {
		case !forAll && group == nil:
		case ready == nil || c.Status.ObservedGeneration != c.Generation:
			return advice.Advice{Cause: "the operator has not applied ClusterConfig " + c.Name, Fix: CheckOperator}
		case ready.Status != metav1.ConditionTrue:
			return supply.NotInEffect(c, ready.Message)
		case !excludes(c.Spec.NodeSelector.AsLabelSelector(), node) && (forAll || !excludes(&group.NodeSelector, node)):
			// The operator sees a node only through its CiliumNode, and leaves its last status behind when it stops.
			return advice.Advice{
				Cause: "ClusterConfig " + c.Name + " selects the node, but the operator has not applied it there",
				Fix: `if "kubectl get ciliumnodes --show-labels" lacks the node or its labels, start its agent, which ` +
					"without Cilium needs the Helm value ciliumNodes.create=true; otherwise " + CheckOperator,
			}
		case ready.Reason == "NoMatchingNodes":
			return advice.Advice{
				Cause: "ClusterConfig " + c.Name + " selects no node",
				Fix:   "label the node, or correct the nodeSelector: " + supply.EditClusterConfig(c),
			}
		}
	}
	return advice.Advice{}
}
