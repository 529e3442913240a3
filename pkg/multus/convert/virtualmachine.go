// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"maps"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

func (a *attachment) readAddressOwner(definition manifest.Object) {
	switch definition.Text("metadata", "annotations", multus.AddressOwnerAnnotation) {
	case "":
	case v2alpha1.AddressOwnerPod:
		a.forPods = true
	case v2alpha1.AddressOwnerVirtualMachine:
		a.forMachines = true
	default:
		a.source.failf("the annotation %s must be %s or %s",
			multus.AddressOwnerAnnotation, v2alpha1.AddressOwnerPod, v2alpha1.AddressOwnerVirtualMachine)
	}
}

// serveMachine lets the addresses of a KubeVirt machine's networks follow the machine.
func (w *workload) serveMachine() {
	for _, a := range w.attachments {
		if a == nil {
			continue
		}
		if !a.forMachines && a.digest != "" {
			a.source.remarkf("its addresses follow virtual machines; a live copy of it needs the annotation %s=%s",
				multus.AddressOwnerAnnotation, v2alpha1.AddressOwnerVirtualMachine)
		}
		a.forMachines = true
	}
}

// judgeMachine reports what will not work for a KubeVirt machine on one of its networks.
func (w *workload) judgeMachine(a *attachment, binding string) {
	prefix := "network " + a.name.Name + ": "
	// The driver of a resource outside the input is unknown.
	if r := a.resource; r != nil && r.poolCount > 0 && binding == "sriov" && r.driver == "" {
		w.failf("%sthe binding sriov needs a VF on vfio-pci; use a resource with that deviceType, or the binding bridge", prefix)
	} else if r != nil && binding == "bridge" && r.driver != "" {
		w.failf("%sa VF on vfio-pci has no interface for the binding bridge; use the binding sriov", prefix)
	}
	var kind string
	switch a.plugin {
	case pluginMacvlan, pluginVLAN:
		kind = pluginMacvlan
	case pluginIPvlan:
		kind = pluginIPvlan
	}
	if kind != "" && len(w.bindings) == 0 {
		w.changes = append(w.changes, prefix+kubevirt.NotBridgeable(kind))
	}
	if a.spec.DHCP != nil || a.spec.HasPerNodeSubnets() {
		w.changes = append(w.changes, prefix+"its addresses cannot follow the machine, so the agent refuses a live "+
			"migration; remove ipam, and let the guest run DHCP itself")
	}
}

// hasStrayNetwork reports whether a machine names a network in a place where KubeVirt does not look for one.
func hasStrayNetwork(o manifest.Object) bool {
	content := maps.Clone(o.Content)
	stray := 0
	delete(content, "status")
	walk(content, func(m map[string]any) bool {
		if m["networkName"] != nil {
			stray++
		}
		for _, network := range listAt(m, "networks") {
			if m["domain"] != nil && valueAt(network, "multus", "networkName") != nil {
				stray--
			}
		}
		return true
	})
	return stray > 0
}

// interfacesOf returns the interfaces of a machine by their names.
func interfacesOf(machine map[string]any) map[string]any {
	interfaces := map[string]any{}
	for _, item := range listAt(machine, "domain", "devices", "interfaces") {
		interfaces[textsAt(item)["name"]] = item
	}
	return interfaces
}

// coreBinding returns "sriov" or "bridge" if an interface of a machine has such a binding, and otherwise "".
func coreBinding(iface any) string {
	for _, binding := range []string{"sriov", "bridge"} {
		if valueAt(iface, binding) != nil {
			return binding
		}
	}
	return ""
}

// addressOwner returns the network's spec.addressOwner. Attachments share a network whether or not machines use them.
func (n *network) addressOwner() string {
	if slices.ContainsFunc(n.attachments, func(a *attachment) bool { return a.forMachines }) {
		return v2alpha1.AddressOwnerVirtualMachine
	}
	return ""
}
