// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Types of main CNI plugins.
const (
	pluginSRIOV      = "sriov"
	pluginMacvlan    = "macvlan"
	pluginIPvlan     = "ipvlan"
	pluginHostDevice = "host-device"
	pluginBond       = "bond"
)

// readMainPlugin reads the CNI plugin that provides the interface.
func (c *converter) readMainPlugin(a *attachment, f *fields) {
	a.plugin, a.spec.MTU = f.text("type"), f.number("mtu")
	switch a.plugin {
	case pluginSRIOV:
		a.readVF(f, vfKeys{"spoofchk", "link_state", "min_tx_rate", "max_tx_rate"})
		a.readDevice(f, "deviceID")
	case pluginHostDevice:
		a.readDevice(f, "pciBusID")
	case pluginMacvlan, pluginIPvlan:
		a.readSubinterface(f, c.DefaultMaster)
	case pluginBond:
		a.readBond(f)
	default:
		f.fail("type", "%.64q is not sriov, macvlan, ipvlan, host-device or bond", a.plugin)
	}
	if a.resourceName != "" && (a.ownPool != nil || a.plugin == pluginBond) {
		a.source.notef("metadata.annotations: not carried: pods keep their limit %s, which needs its device plugin",
			a.resourceName)
		a.resourceName = ""
	}
	a.readMAC(f)
}

// vfKeys are the keys that sriov-cni and SriovNetwork spell differently.
type vfKeys struct{ spoofCheck, linkState, minTxRate, maxTxRate string }

func (a *attachment) readVF(f *fields, keys vfKeys) {
	a.spec.Vlan, a.spec.VlanPriority = f.number("vlan"), f.number("vlanQoS")
	if protocol := strings.ToLower(f.text("vlanProto")); protocol != "802.1q" {
		a.spec.VlanProtocol = protocol
	}
	vf := v2alpha1.NetworkVF{
		Trust: f.optionalFlag("trust"), SpoofCheck: f.optionalFlag(keys.spoofCheck),
		MinTxRate: f.optionalNumber(keys.minTxRate), MaxTxRate: f.optionalNumber(keys.maxTxRate),
	}
	if state := f.text(keys.linkState); state != "" {
		vf.LinkState = strings.ToUpper(state[:1]) + strings.ToLower(state[1:])
	}
	if vf != (v2alpha1.NetworkVF{}) {
		a.spec.VF = &vf
	}
}

// readDevice reads the one device that a configuration without an extended resource names.
func (a *attachment) readDevice(f *fields, addressKey string) {
	if a.resourceName != "" {
		return
	}
	filter := v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{managerSRIOV}}
	fix := "add the annotation k8s.v1.cni.cncf.io/resourceName or set " + addressKey
	if a.plugin == pluginHostDevice {
		filter.DeviceManagers, filter.IfNames = []string{managerSRIOV, managerNetdev}, f.texts("device")
		fix += " or device"
	}
	if len(filter.IfNames) == 0 {
		filter.PciAddrs = f.texts(addressKey)
	}
	device := slices.Concat(filter.IfNames, filter.PciAddrs)
	if len(device) != 1 {
		f.fail("", "names no single device that the driver can select; %s", fix)
		return
	}
	a.ownPool = &pool{source: a.source, resourceKey: "device " + device[0], filter: filter}
	a.source.notef("changed: every node publishes its device %s, unless the node's own network uses it", device[0])
}

// vlanInterface matches the usual name of a VLAN interface.
var vlanInterface = regexp.MustCompile(`^(.+)\.([1-9][0-9]{0,3})$`)

func (a *attachment) readSubinterface(f *fields, defaultMaster string) {
	parent := cmp.Or(f.text("master"), defaultMaster)
	if parent == "" {
		f.fail("master", "is missing; pass the interface of the nodes' default route as --default-master")
	}
	if f.flag("linkInContainer") {
		f.fail("linkInContainer", "the parent must be an interface of the node")
	}
	if match := vlanInterface.FindStringSubmatch(parent); match != nil {
		vlan, _ := strconv.ParseInt(match[2], 10, 32) // The pattern admits only numbers.
		parent, a.spec.Vlan = match[1], int32(vlan)
		f.changed("master", "it is taken as VLAN %d of %s; the agent creates the VLAN interface if it is missing",
			vlan, parent)
	}
	mode := cmp.Or(f.text("mode"), "bridge")
	if a.plugin == pluginIPvlan {
		mode = a.readIPvlanMode(f)
	}
	a.ownPool = &pool{
		source: a.source, resourceKey: a.plugin + " " + parent, mode: mode,
		filter: v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{a.plugin}, ParentIfNames: []string{parent},
		},
	}
	f.changed("master", "%s serves at most %d pods of a node, and a node without it reports Degraded",
		parent, linksPerParent)
}

func (a *attachment) readIPvlanMode(f *fields) string {
	f.changed("type", "the agent refuses an ipvlan parent that has the node's address or default route")
	mode := strings.ToUpper(cmp.Or(f.text("mode"), "l2"))
	if mode == "L3S" {
		mode = "L3"
		f.changed("mode", "l3s becomes L3, whose packets bypass the node's connection tracking")
	}
	if mode == "L3" && a.spec.Vlan != 0 {
		f.fail("mode", "the driver supports a VLAN only in mode l2")
	}
	return mode
}

func (a *attachment) readBond(f *fields) {
	if mode := f.text("mode"); mode != "active-backup" {
		f.fail("mode", "%.64q is not active-backup, the only mode that the driver supports", mode)
	}
	if !f.flag("linksInContainer") {
		f.fail("linksInContainer", "must be true; give each member its own network and list it in the pod's annotation")
	}
	for _, link := range f.children("links") {
		name := link.text("name")
		if name == "" || strings.ContainsAny(name, ", ") || slices.Contains(a.bondLinks, name) {
			link.fail("name", "%.64q is not a distinct interface name", name)
		}
		a.bondLinks = append(a.bondLinks, name)
	}
	if len(a.bondLinks) < 2 {
		f.fail("links", "a bond needs at least two members")
	}
	if f.text("miimon") != "100" {
		f.changed("miimon", "the bond checks its members every 100 ms")
	}
	if f.text("failOverMac") != "1" {
		f.changed("failOverMac", "the bond has the MAC address of its active member, as with the value 1")
	}
	f.drop("ifname", "the interface in the pod's annotation names the bond")
	f.changed("links", "the members are named after the bond, such as bond0_0, and may still be on one PF; "+
		"to separate them, add a distinctAttribute constraint on pfName to the template")
	a.parameters.Bond = &bondParameter{Mode: "ActiveBackup", AllowSamePF: true}
}

func (a *attachment) readMAC(f *fields) {
	text := f.text("mac")
	mac, err := net.ParseMAC(text)
	switch {
	case text == "":
	case a.plugin == pluginIPvlan || a.plugin == pluginBond:
		f.dropped("mac", "an interface of type %s cannot have its own MAC address", a.plugin)
	case err != nil || len(mac) != 6 || mac[0]&1 != 0 || slices.Max(mac) == 0:
		f.fail("mac", "%.64q is not a unicast MAC address", text)
	default:
		a.parameters.MAC = mac.String()
	}
}
