// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// readPolicy reads a SriovNetworkNodePolicy.
func (c *converter) readPolicy(root *fields, _ types.NamespacedName) {
	spec := root.child("spec")
	nic := spec.child("nicSelector")
	name := spec.text("resourceName")
	count := spec.number("numVfs")
	p := &pool{
		source: root.source, resourceKey: c.ResourcePrefix + "/" + name, nodes: readNodeSelector(spec),
		priority: spec.number("priority"), mtu: spec.number("mtu"),
		isPolicy: true, linkType: strings.ToLower(spec.text("linkType")), reportedTopology: !spec.flag("excludeTopology"),
		filter: v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{devicekind.SRIOV}, VendorIDs: nic.texts("vendor"),
			PfDeviceIDs: nic.texts("deviceID"), PfNames: nic.texts("pfNames"), PfPciAddrs: nic.texts("rootDevices"),
		},
	}
	switch f := p.filter; {
	case nic.has("netFilter"):
		nic.fail("netFilter", "the driver cannot select devices by their cloud network; select them by pfNames")
	case count == 0:
		spec.ignore(spec.keys()...)
		root.source.notef("ignored: the policy creates no VFs")
		return
	case name == "":
		spec.fail("resourceName", "is missing")
	case len(f.VendorIDs)+len(f.PfDeviceIDs)+len(f.PfNames)+len(f.PfPciAddrs) == 0:
		nic.fail("", "selects no PF; set vendor, deviceID, pfNames or rootDevices")
	case spec.has("vdpaType"):
		spec.fail("vdpaType", "the driver does not support vDPA")
	}
	deviceType := spec.text("deviceType")
	if !slices.Contains([]string{"", "netdevice", vfioDriver}, deviceType) {
		spec.fail("deviceType", "%.64q is not netdevice or vfio-pci", deviceType)
	}
	p.class = readClass(spec, deviceType == vfioDriver)
	if !spec.flag("externallyManaged") {
		// The SR-IOV Network Operator drains one node after the other for these changes.
		p.declarePFs(count, p.mtu, count > 0 || p.mtu > 0)
		p.isUnmanaged = true // The operator hides these VFs with a udev rule.
		root.source.advise("Stop the SR-IOV Network Operator and its config daemon before you delete a policy. " +
			"Otherwise it can turn SR-IOV off in a card's firmware, which shows at the next reboot.")
	}
	notePolicy(spec)
	c.definedBy[p.resourceKey] = root.source
	c.addPools(p)
}

func readNodeSelector(spec *fields) map[string]string {
	selector := spec.child("nodeSelector")
	nodes := map[string]string{}
	for _, key := range selector.keys() {
		nodes[key] = selector.text(key)
	}
	return nodes
}

// declarePFs makes the agent create the VFs and set the MTU, on the PFs that match all selectors. Zero leaves
// either as it is.
func (p *pool) declarePFs(count, mtu int32, waitForDrain bool) {
	resize := ""
	if count > 0 {
		resize = v2alpha1.ResizeWhenFree
	}
	f := p.filter
	names := withoutVFRanges(p.filter.PfNames)
	if len(f.VendorIDs)+len(f.PfDeviceIDs)+len(f.PfPciAddrs) > 0 {
		p.pfs = &v2alpha1.SRIOVPFSelector{
			VendorIDs: f.VendorIDs, DeviceIDs: f.PfDeviceIDs, PciAddrs: withoutVFRanges(f.PfPciAddrs), IfNames: names,
			VfCount: count, MTU: mtu, Resize: resize, WaitForDrain: waitForDrain,
		}
		return
	}
	for _, name := range names {
		p.ifaces = append(p.ifaces, v2alpha1.SRIOVDeviceConfig{
			IfName: name, VfCount: count, MTU: mtu, Resize: resize, WaitForDrain: waitForDrain,
		})
	}
}

// withoutVFRanges turns a sorted list such as ens1f0#0-1, ens1f0#4-5 into ens1f0.
func withoutVFRanges(pfs []string) []string {
	var names []string
	for _, pf := range pfs {
		name, _, _ := strings.Cut(pf, "#")
		names = append(names, name)
	}
	return slices.Compact(names)
}

// notePolicy reports the fields of a policy that have no exact equivalent.
func notePolicy(spec *fields) {
	if spec.has("mtu") {
		spec.source.advise("VFs get a policy's MTU only through the networks that are converted in the same run.")
	}
	if spec.has("priority") {
		spec.source.advise("A policy's priority decides only between equal nicSelectors. " +
			"If others overlap, the first pool by name gets the VF and the node reports PoolConflict.")
	}
	if mode := spec.text("eSwitchMode"); mode != "" && mode != "legacy" {
		spec.dropped("eSwitchMode", "the agent does not change the mode; set it with devlink when the node boots")
	}
	if spec.has("linkType") {
		spec.source.advise("A card keeps the linkType that the operator wrote to its firmware. " +
			"The agent does not set it on new cards.")
	}
}
