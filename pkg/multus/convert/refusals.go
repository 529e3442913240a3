// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// This file has the reasons for which the agent refuses a parent or a device, or the scheduler finds no node, as far as
// the input shows them or makes them likely. supply.go has those that concern the selectors of a resource.

func certainly(format string, args ...any) shortage {
	return shortage{isEmptyPool, fmt.Sprintf(format, args...)}
}

func probably(format string, args ...any) shortage {
	return shortage{mayBeEmpty, fmt.Sprintf(format, args...)}
}

// checkDevices finds and reports the refusal of each attachment.
func (c *converter) checkDevices(attachments []*attachment) {
	for _, a := range attachments {
		// The plugin rdma and rdmaIsolation work only in the exclusive mode.
		c.links.hasExclusiveRDMA = c.links.hasExclusiveRDMA || (a.movesHardware() && a.parameters.RDMA)
	}
	for _, a := range attachments {
		a.refusal = a.settingsRefusal()
		switch {
		case a.parent() != "":
			a.refusal = worse(a.refusal, c.parentRefusal(a))
		case a.ownPool != nil:
			a.refusal = worse(a.refusal, c.deviceRefusal(a))
		}
		if a.refusal.risk != noRisk {
			a.source.remarkf("warning: %s", a.refusal.cause)
		}
	}
}

func (a *attachment) settingsRefusal() shortage {
	_, vlanOfParent, _ := splitVLAN(a.parent())
	switch {
	case a.spec.DHCP != nil && (a.plugin == pluginIPoIB || a.plugin == pluginIBSRIOV):
		return certainly("the agent supports DHCP only on Ethernet; use another ipam")
	case a.spec.DHCP != nil && a.ownPool != nil && a.ownPool.mode == "L3":
		return certainly("ipvlan cannot broadcast for DHCP in the mode L3; use l2")
	case a.spec.Vlan != 0 && a.spec.Vlan == vlanOfParent && a.plugin != pluginBridge:
		return certainly("its parent %s is in VLAN %d already; name the NIC below it", a.parent(), a.spec.Vlan)
	}
	return shortage{}
}

// unusableParent is a kind of interface that the agent refuses as a macvlan or ipvlan parent, with its usual names.
type unusableParent struct {
	name *regexp.Regexp
	what string
}

var vfParent = unusableParent{regexp.MustCompile(`^en[ops].*[0-9]v[0-9]+$`), "a VF; use its PF, or the type sriov"}

var unusableParents = []unusableParent{
	vfParent,
	{regexp.MustCompile(`^(macvlan|macvtap|ipvlan|ipvtap)`), "a macvlan or ipvlan interface; use the NIC below it"},
	{regexp.MustCompile(`^(lo$|(wg|tun|tailscale|ppp)([-_0-9]|$)|ib[0-9ops])`), "no Ethernet interface; use a NIC"},
}

func (c *converter) parentRefusal(a *attachment) shortage {
	name := a.parent()
	manager := a.ownPool.filter.DeviceManagers[0]
	_, _, isVLAN := splitVLAN(name)
	hasStates := len(c.links.states) > 0 && name != v2alpha1.DefaultParent
	if hasStates {
		why := func(link nodeLink) string { return c.whyNoParent(a, link) }
		if found := c.onNodes(name, a.ownPool.createsBridge, why); found.risk != noRisk {
			return found
		}
	}
	switch {
	case !devicekind.Of(manager).IsSubinterface:
		return shortage{}
	case slices.Contains(c.links.refused, name):
		return probably("a NodeConfig reports a problem with the parent %s; see its conditions", name)
	case hasStates, a.suitsNodeNIC(): // The next two questions have their answer.
	case manager == devicekind.IPvlan && a.hasDefaultMaster:
		return certainly("the agent refuses ipvlan on %s, the interface of the default route, with these settings; %s",
			name, a.nodeNICFix())
	case manager == devicekind.IPvlan && !c.links.servesIPvlan(name) && (!isVLAN || a.hasSubnetOf(c.links.addresses)):
		return probably("the agent refuses the ipvlan parent %s if it has the node's address or default route; include "+
			"the NodeNetworkStates to have that checked, or %s", name, a.nodeNICFix())
	}
	for _, unusable := range unusableParents {
		if !isVLAN && unusable.name.MatchString(name) {
			return probably("the agent refuses the parent %s if it is, as its name suggests, %s", name, unusable.what)
		}
	}
	return shortage{}
}

func (a *attachment) hasSubnetOf(addresses []netip.Addr) bool {
	for _, s := range a.spec.Subnets {
		if slices.ContainsFunc(addresses, s.Prefix().Contains) {
			return true
		}
	}
	return false
}

// whyNoParent returns a phrase that follows the link's name, or "" if the link can be the attachment's parent.
func (c *converter) whyNoParent(a *attachment, link nodeLink) string {
	switch manager := a.ownPool.filter.DeviceManagers[0]; {
	case manager == devicekind.Bridge && link.kind != "linux-bridge":
		return "is not a Linux bridge; name one"
	case devicekind.Of(manager).ParentLimitsMTU && link.mtu > 0 && int(max(a.spec.MTU, a.parameters.MTU)) > link.mtu:
		return fmt.Sprintf("has the MTU %d; raise it, or lower the network's", link.mtu)
	case !devicekind.Of(manager).IsSubinterface:
	case slices.Contains([]string{"mac-vlan", "mac-vtap", "ipvlan", "infiniband", "loopback"}, link.kind):
		return "is of the type " + link.kind + ", which cannot be a parent; name a NIC"
	case link.controller != "" && link.kind != "ovs-interface":
		return "is a port of " + link.controller + "; name that interface"
	case link.kind == "ethernet" && vfParent.name.MatchString(a.parent()):
		return "is " + vfParent.what
	case manager == devicekind.IPvlan && c.links.isNodesOwn(link) && !a.suitsNodeNIC():
		return "has the node's address or default route, so the agent refuses ipvlan with these settings; " + a.nodeNICFix()
	}
	return ""
}

// onNodes applies a check to a link in each NodeNetworkState. The scheduler avoids a node that lacks the link.
func (c *converter) onNodes(name string, isOptional bool, why func(nodeLink) string) shortage {
	var reason string
	var usable int
	for _, links := range c.links.states {
		switch link, exists := links[name]; {
		case exists && why(link) != "":
			reason = why(link)
		case exists || isOptional:
			usable++
		}
	}
	switch {
	case reason != "" && usable == 0:
		return certainly("%s %s", name, reason)
	case reason != "":
		return probably("on some nodes, %s %s", name, reason)
	case usable == 0: // NMState shows neither aliases nor the NICs that pods have.
		return probably("no NodeNetworkState has a link called %s; check its name", name)
	}
	return shortage{}
}

// deviceRefusal checks the one device that a CNI configuration names.
func (c *converter) deviceRefusal(a *attachment) shortage {
	device := a.ownPool.filter
	name := slices.Concat(device.IfNames, device.PciAddrs)[0]
	for _, p := range c.pools {
		isPF := slices.Contains(withoutVFRanges(p.filter.PfNames), name) ||
			devicematch.HasPCIAddress(withoutVFRanges(p.filter.PfPciAddrs), name)
		switch {
		case slices.Contains(p.filter.ParentIfNames, name):
			return certainly("the agent keeps %s on the node, because it is the parent of another network; remove one "+
				"of the two", name)
		case isPF && len(p.nodes) == 0:
			return certainly("the agent keeps %s on the node, because it has the VFs of %s; use a VF", name, p.resourceKey)
		case isPF:
			return probably("the agent keeps %s on the nodes where it has the VFs of %s; use a VF", name, p.resourceKey)
		}
	}
	switch {
	case a.resource.host != nil || !a.takesAnyNIC(): // It is a VF, or a device plugin has given it to pods.
		return shortage{}
	case len(c.links.states) == 0 || len(device.IfNames) == 0:
		return probably("the agent keeps %s on a node whose own network uses it; to have that checked, set device and "+
			"include the NodeNetworkStates", name)
	}
	return c.onNodes(name, true, func(link nodeLink) string { // A pod may have it now.
		switch {
		case c.links.isNodesOwn(link) || link.controller != "":
			return "is part of the node's own network, which the agent never gives to a pod; use a macvlan"
		case link.kind != "ethernet" && link.kind != "infiniband":
			return "is no hardware, so the agent does not move it; use a macvlan"
		}
		return ""
	})
}

func (w *workload) addRefusal(subject string, refusal shortage) {
	if refusal.risk == isEmptyPool {
		w.failf("%s%s", subject, refusal.cause)
	} else if refusal.risk != noRisk {
		w.doubts = append(w.doubts, subject+refusal.cause)
	}
}

// judgeRefusals applies the refusals of a workload's networks, and those that depend on its pod.
func (c *converter) judgeRefusals(w *workload) {
	for i, a := range w.attachments {
		if a == nil || a.source.failed() {
			continue
		}
		subject := "network " + a.name.Name + ": "
		w.addRefusal(subject, a.refusal)
		w.addRefusal(subject, c.podRefusal(w, i))
	}
	needed, _ := c.resourcesOf(w)
	for _, r := range needed {
		w.addRefusal("", c.resourceRefusal(w, r))
	}
}

// podRefusal checks the network with that index in the pod's annotation.
func (c *converter) podRefusal(w *workload, index int) shortage {
	a := w.attachments[index]
	earlier := w.attachments[:index]
	isNodes := func(address netip.Addr) bool { return slices.Contains(c.links.addresses, address) }
	hasDevice := func(other *attachment) bool { return other != nil && other.resource == a.resource }
	switch {
	case a.parent() != "" && slices.ContainsFunc(parseAddresses(w.selections[index].IPs), isNodes):
		return probably("the agent refuses its address on the node that has it too; choose another")
	case a.ownPool != nil && a.ownPool.isNamedDevice() && slices.ContainsFunc(earlier, hasDevice):
		return certainly("the pod requests its one device twice; remove one of the networks")
	case w.hasNetAdmin && a.parent() != "" && a.resource.isNodeNIC:
		return certainly("ipvlan on the node's own NIC refuses a container with NET_ADMIN; drop it, or use macvlan")
	case a.policyMode == v2alpha1.PolicyStrict && w.mayBypassPolicy:
		return certainly("the policy mode Strict refuses a container that is privileged or has NET_RAW or NET_ADMIN; " +
			"drop them")
	case a.ownPool != nil && a.ownPool.sharesRDMA && c.links.hasExclusiveRDMA:
		return probably("pods cannot share an RDMA device on the nodes that have the exclusive RDMA mode; use a VF there")
	case a.plugin == pluginBond && !a.parameters.Bond.AllowSamePF && w.hasMembersOfOneResource(a):
		return probably("the agent refuses two members of one PF, which the scheduler can choose; add a " +
			"distinctAttribute constraint on pfName to the template")
	}
	return shortage{}
}

func (w *workload) hasMembersOfOneResource(bond *attachment) bool {
	seen := map[*resource]bool{}
	for i, member := range w.attachments {
		if member != nil && member.plugin == pluginSRIOV && slices.Contains(bond.bondLinks, w.selections[i].Interface) {
			if seen[member.resource] {
				return true
			}
			seen[member.resource] = true
		}
	}
	return false
}

func (c *converter) resourceRefusal(w *workload, r *resource) shortage {
	suitsPod := func(p *pool) bool {
		for key, value := range w.pod.Spec.NodeSelector {
			if own, isSet := p.nodes[key]; isSet && own != value {
				return false
			}
		}
		return c.resources[p.resourceKey] == r
	}
	switch {
	case !slices.ContainsFunc(c.pools, suitsPod):
		return certainly("its nodeSelector excludes the nodes that have the pool %s; change one of the selectors", r.name)
	case r.rdma && !c.links.hasExclusiveRDMA:
		return probably("the agent refuses the RDMA devices of the pool %s in the kernel's default RDMA mode; boot the "+
			"nodes with the option netns_mode=0 of ib_core, or set allowSharedRDMA: true in the pool", r.name)
	case c.links.oldKubelet != "" && slices.Contains(w.limits, r.extendedName) &&
		!slices.ContainsFunc(w.attachments, func(a *attachment) bool { return a != nil && a.resourceName == r.extendedName }):
		return probably("its limit %s needs the feature gate DRAExtendedResource, which is off by default in Kubernetes "+
			"%s; turn it on", r.extendedName, c.links.oldKubelet)
	}
	return shortage{}
}

// mayBypassPolicy reports whether a container of a pod spec has what the policy mode Strict refuses.
func mayBypassPolicy(spec any) bool {
	return hasNetCapability(spec) || slices.ContainsFunc(containersAt(spec), isPrivileged)
}

func isPrivileged(container any) bool {
	return strings.EqualFold(textsAt(container, "securityContext")["privileged"], "true")
}

// hasNetCapability reports whether a container of a pod spec has what podCapabilities: None refuses.
func hasNetCapability(spec any) bool {
	for _, container := range containersAt(spec) {
		if isPrivileged(container) {
			continue
		}
		dropsNetRaw := listsCapability(container, "drop", "ALL", "NET_RAW")
		if !dropsNetRaw || listsCapability(container, "add", "ALL", "NET_RAW", "NET_ADMIN") {
			return true
		}
	}
	return false
}

// listsCapability reports whether a container has one of the names in its list of capabilities to "add" or to "drop".
func listsCapability(container any, list string, names ...string) bool {
	for _, item := range listAt(container, "securityContext", "capabilities", list) {
		name := strings.ToUpper(fmt.Sprint(item))
		// As in the agent, the prefix counts only where it grants more: some runtimes ignore it in drop.
		if list == "add" {
			name = strings.TrimPrefix(name, "CAP_")
		}
		if slices.Contains(names, name) {
			return true
		}
	}
	return false
}
