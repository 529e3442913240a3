// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// The operator reverts edits of the class and the templates of a network with deviceClass, so the advice in this file
// names the network's fields.

// EditNetwork ends a fix with the place in which a change of the network lasts.
func EditNetwork(n *v2alpha1.CiliumNetworkDriverNetwork) string {
	command := ": kubectl edit ndnet " + n.Name
	switch owner := managedby.Of(n); {
	case owner == managedby.NAD:
		return ", through its NetworkAttachmentDefinition"
	case owner != "":
		return ", in the source from which " + owner + " manages it"
	case managedby.IsApplied(n):
		return ", also in its file" + command
	}
	return command
}

// AddDeviceClass returns the fix that gives a network a class and templates, or "" if it cannot get that field.
func AddDeviceClass(n *v2alpha1.CiliumNetworkDriverNetwork) string {
	if n == nil || n.Spec.DeviceClass != nil || managedby.Of(n) == managedby.NAD {
		return ""
	}
	fields := `"deviceClass: {}"`
	if len(n.Spec.AllowedPools()) == 0 {
		fields = "pools and " + fields
	}
	return "add " + fields + " to the spec of network " + n.Name + EditNetwork(n)
}

// ClassTrouble returns what the operator reports against a network's class or templates, with the condition's reason.
func ClassTrouble(n *v2alpha1.CiliumNetworkDriverNetwork) (a advice.Advice, reason string) {
	c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkClassReady)
	if c == nil || c.ObservedGeneration != n.Generation {
		return a, ""
	}
	const remove = "remove that obstacle"
	switch c.Reason {
	case blueprint.ReasonClassBlocked:
		a = advice.Split(c.Message, remove)
	case blueprint.ReasonTemplateBlocked: // The message can repeat what a tenant has written.
		a = advice.Quote(c.Message, remove)
	case blueprint.ReasonNoNamespaces:
		a.Cause = "its namespaceSelector matches no namespace"
		a.Fix = "create or label a namespace, or correct that field" + EditNetwork(n)
	}
	return a, c.Reason
}

// UnmetField names the field for which the class of a network with deviceClass selects no device of the configs. It
// returns the zero value if no field explains that.
func UnmetField(n *v2alpha1.CiliumNetworkDriverNetwork, configs ...*v2alpha1.CiliumNetworkDriverNodeConfig,
) advice.Advice {
	if trouble, reason := ClassTrouble(n); reason == blueprint.ReasonClassBlocked {
		return trouble // The class does not follow the fields.
	}
	wish := n.Spec.Wish()
	if wish != nil && !slices.ContainsFunc(configs, func(c *v2alpha1.CiliumNetworkDriverNodeConfig) bool { return wishes.Has(c, wish) }) {
		return NotConfigured(n)
	}
	var pools []string
	for _, config := range configs {
		for _, pool := range wishes.Pools(config) {
			pools = append(pools, pool.PoolName)
		}
	}
	slices.Sort(pools)
	pools = slices.Compact(pools)
	field := "spec.pools"
	listed := n.Spec.AllowedPools()
	hasRails := len(n.Spec.Rails) > 0
	if hasRails {
		field = "spec.rails"
	}
	var absent []string
	for _, pool := range listed {
		if !slices.Contains(pools, pool) {
			absent = append(absent, pool)
		}
	}
	if wish == nil && len(absent) > 0 && (hasRails || len(absent) == len(listed)) {
		return advice.Advice{
			Cause: fmt.Sprintf("network %s needs the pool %s, but the pools in effect are: %s", n.Name,
				advice.Some(absent), cmp.Or(advice.Similar(absent[0], pools), "none")),
			Fix: `add that pool to a config that is in effect ("kubectl get ndcc,ndnc"), or correct ` + field +
				" of the network" + EditNetwork(n),
		}
	}
	var needs []string
	suitable := "such devices"
	if n.Spec.DeviceClass.Driver != "" {
		needs = append(needs, "spec.deviceClass.driver")
		suitable = "VFs, or with physical NICs and allowVFIO: true,"
	}
	if n.Spec.DeviceClass.RDMA {
		needs = append(needs, "spec.deviceClass.rdma")
	}
	if len(needs) == 0 {
		return advice.Advice{}
	}
	need := strings.Join(needs, " and ")
	if wish != nil {
		return advice.Advice{
			Cause: fmt.Sprintf("no device of %s supports %s of network %s", wishes.PortOf(wish).NIC, need, n.Name),
			Fix:   "name another NIC in spec.device, or remove " + need + " from the network" + EditNetwork(n),
		}
	}
	return advice.Advice{
		Cause: fmt.Sprintf("no device of the pool %s supports %s of network %s", advice.Some(listed), need, n.Name),
		Fix: "name a pool with " + suitable + " in " + field + ", or remove " + need + " from the network" +
			EditNetwork(n),
	}
}
