// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// vlanInterface matches the usual name of a VLAN interface on an interface that is not in a VLAN itself.
var vlanInterface = regexp.MustCompile(`^([^.]+)\.([1-9][0-9]{0,3})$`)

// splitVLAN turns a name such as eth1.10 into eth1 and 10.
func splitVLAN(name string) (lower string, vlan int32, isVLAN bool) {
	match := vlanInterface.FindStringSubmatch(name)
	if match == nil {
		return "", 0, false
	}
	number, _ := strconv.ParseInt(match[2], 10, 32) // The pattern admits only numbers.
	return match[1], int32(number), true
}

// readSubinterface reads the plugins macvlan, ipvlan and vlan.
func (a *attachment) readSubinterface(f *fields, defaultMaster string) {
	parent := cmp.Or(f.text("master"), defaultMaster)
	a.hasDefaultMaster = f.text("master") == ""
	if parent == "" && a.plugin == pluginMacvlan {
		parent = v2alpha1.DefaultParent
	}
	if parent == "" {
		f.fail("master", "is missing; pass the interface of the nodes' default route as --default-master")
	}
	if f.flag("linkInContainer") {
		f.fail("linkInContainer", "the parent must be an interface of the node")
	}
	manager := devicekind.Macvlan
	mode := "bridge"
	switch a.plugin {
	case pluginMacvlan:
		mode = cmp.Or(f.text("mode"), mode)
	case pluginIPvlan:
		manager = devicekind.IPvlan
		mode = readIPvlanMode(f)
	case pluginVLAN:
		a.spec.Vlan = f.number("vlanId")
		f.changed("type", "the pod gets a macvlan interface in the VLAN, with its own MAC address")
	}
	if lower, vlan, isVLAN := splitVLAN(parent); isVLAN && a.plugin != pluginVLAN && mode != "L3" {
		parent = lower
		a.spec.Vlan = vlan
		a.vlanMaster = fmt.Sprintf("%s.%d", lower, vlan)
	}
	a.setParent(manager, parent, mode)
}

// virtualInterface matches the usual names of interfaces that are no hardware.
var virtualInterface = regexp.MustCompile(
	`\.[0-9a-f]+$|^(bond|br|bridge|dummy|geneve|gre|ipvlan|macvlan|tap|team|tun|veth|virbr|vlan|vxlan|wg)([-_0-9]|$)`)

// replaceVirtualDevice reads a host-device configuration for an interface that the driver cannot move, because it is no
// hardware. A macvlan interface can replace a VLAN interface.
func (a *attachment) replaceVirtualDevice(f *fields, keepsAddresses bool) {
	name := f.text("device")
	parent, vlan, isVLAN := splitVLAN(name)
	if !isVLAN || vlan > maxVLAN || keepsAddresses {
		f.fail("device", "%.64q is the name of a virtual interface, and the driver moves only physical NICs and VFs; "+
			"use a macvlan on it, or set pciBusID if it is hardware", name)
		return
	}
	a.plugin = pluginVLAN
	a.spec.Vlan = vlan
	a.vlanMaster = name
	a.setParent(devicekind.Macvlan, parent, "bridge")
	f.changed("device", "in place of %s itself, each pod gets a macvlan interface in VLAN %d of %s, with its own MAC "+
		"address", name, vlan, parent)
}

// partitionInterface matches the kernel's name of an IPoIB child in a partition.
var partitionInterface = regexp.MustCompile(`^(.+)\.([0-9a-f]{4})$`)

func (a *attachment) readIPoIB(f *fields) {
	parent := f.required("master")
	if match := partitionInterface.FindStringSubmatch(parent); match != nil {
		key, _ := strconv.ParseInt(match[2], 16, 32) // The pattern admits only numbers.
		parent = match[1]
		a.spec.PartitionKey = int32(key)
	}
	a.setParent(devicekind.IPoIB, parent, "datagram")
	a.source.advise("IPoIB children use the mode datagram. If a parent is in the mode connected, change its entry.")
}

func readIPvlanMode(f *fields) string {
	mode := strings.ToUpper(cmp.Or(f.text("mode"), "l2"))
	if mode == "L3S" {
		mode = "L3"
		f.changed("mode", "l3s becomes L3, whose packets bypass the node's connection tracking")
	}
	return mode
}

func (a *attachment) setParent(manager, parent, mode string) {
	a.ownPool = &pool{
		source: a.source, resourceKey: manager + " " + parent, mode: mode, sharesRDMA: a.parameters.RDMA,
		filter: v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{manager}, ParentIfNames: []string{parent},
		},
	}
}

// parent returns the name of the attachment's parent, or "".
func (a *attachment) parent() string {
	if a.ownPool == nil || len(a.ownPool.filter.ParentIfNames) == 0 {
		return ""
	}
	return a.ownPool.filter.ParentIfNames[0]
}

// separateParents makes the node's VLAN interface the parent of each attachment that needs another kind or mode than the
// NIC below has. The attachments that have no such interface choose first.
func separateParents(attachments []*attachment) {
	modes := map[string]string{}
	for _, canMove := range []bool{false, true} {
		for _, a := range attachments {
			p := a.ownPool
			parent := a.parent()
			isMovable := a.spec.Vlan != 0 && a.plugin != pluginVLAN
			if parent == "" || p.mode == "" || isMovable != canMove {
				continue
			}
			if modes[parent] == "" {
				modes[parent] = p.mode
			}
			if modes[parent] != p.mode && canMove {
				a.keepVLANInterface(parent + " has another kind or mode")
			}
		}
	}
}
