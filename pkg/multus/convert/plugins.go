// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"net"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// Types of main CNI plugins.
const (
	pluginSRIOV      = "sriov"
	pluginMacvlan    = "macvlan"
	pluginIPvlan     = "ipvlan"
	pluginHostDevice = "host-device"
	pluginAMD        = "amd-host-device"
	pluginVLAN       = "vlan"
	pluginBridge     = "bridge"
	pluginIBSRIOV    = "ib-sriov"
	pluginIPoIB      = "ipoib"
	pluginBond       = "bond"
)

// readMainPlugin reads the CNI plugin that provides the interface.
func (c *converter) readMainPlugin(a *attachment, f *fields) {
	a.setPlugin(f.text("type"))
	f.plugin = a.plugin
	if a.takesAnyNIC() {
		f.ineffective("mtu", "the plugin ignores it too; chain tuning")
	} else {
		a.spec.MTU = f.number("mtu")
	}
	switch a.plugin {
	case pluginSRIOV:
		a.readVF(f, vfKeys{"spoofchk", "link_state", "min_tx_rate", "max_tx_rate"})
		a.readDevice(f, "deviceID")
	case pluginIBSRIOV:
		a.readInfiniBandVF(f, "link_state")
		a.readDevice(f, "deviceID")
	case pluginHostDevice, pluginAMD:
		a.readHostDevice(f)
	case pluginMacvlan, pluginIPvlan, pluginVLAN:
		a.readSubinterface(f, c.DefaultMaster)
	case pluginBridge:
		a.readBridge(f)
	case pluginIPoIB:
		a.readIPoIB(f)
	case pluginBond:
		a.readBond(f)
	case "tuning", pluginPassthru:
		f.fail("type", "%s creates no interface; put a plugin that does, such as macvlan, in its place", a.plugin)
	default:
		f.fail("type", "the driver has no equivalent of %.64q; it converts sriov, ib-sriov, macvlan, ipvlan, vlan, "+
			"bridge, ipoib, host-device, amd-host-device and bond", a.plugin)
	}
	if a.resourceName != "" && (a.ownPool != nil || a.plugin == pluginBond) && a.plugin != pluginBridge {
		a.otherResource = a.resourceName
		a.resourceName = ""
	}
	if a.ignoresMAC || a.plugin == pluginBridge {
		f.ineffective("mac", "the plugin ignores it too")
	} else {
		a.readMAC(f)
	}
	for _, key := range []string{"args", "runtimeConfig"} {
		f.drop(key, "write its settings in the plugin's own fields, or in the pod's annotation")
	}
}

func (a *attachment) setPlugin(plugin string) {
	a.plugin = strings.TrimPrefix(plugin, "cnv-") // OpenShift Virtualization installs the plugins with this prefix.
	a.ignoresMAC = !slices.Contains([]string{pluginSRIOV, pluginMacvlan, pluginBridge, pluginBond}, a.plugin)
}

// takesAnyNIC reports whether the plugin moves physical NICs as well as VFs.
func (a *attachment) takesAnyNIC() bool { return a.plugin == pluginHostDevice || a.plugin == pluginAMD }

// hasFixedMAC reports whether not even the plugin tuning can give the interface a MAC address.
func (a *attachment) hasFixedMAC() bool {
	return a.plugin == pluginIPvlan || a.plugin == pluginIPoIB || a.plugin == pluginIBSRIOV
}

func (a *attachment) movesHardware() bool {
	return a.takesAnyNIC() || a.plugin == pluginSRIOV || a.plugin == pluginIBSRIOV
}

func (a *attachment) readHostDevice(f *fields) {
	addressKey := "pciBusID"
	if a.plugin == pluginAMD && f.has("deviceID") {
		addressKey = "deviceID"
	}
	hasIPAM := !isEmpty(valueAt(f.get("ipam"), "type"))
	keepsAll := f.flag("useInterfaceNetwork")
	if a.resourceName == "" && virtualInterface.MatchString(f.text("device")) {
		a.replaceVirtualDevice(f, keepsAll || (!hasIPAM && a.plugin == pluginAMD))
		return
	}
	a.readDevice(f, addressKey)
	if hasIPAM && keepsAll {
		f.fail("useInterfaceNetwork", "a NIC cannot have both its own addresses and those of ipam; remove one")
	}
	if hasIPAM || (!keepsAll && a.plugin != pluginAMD) {
		return
	}
	a.parameters.KeepAddresses = true
	a.source.advise("Only a physical NIC, or a VF that is passed to a virtual machine, can keep its addresses.")
	if a.plugin != pluginAMD {
		return
	}
	f.ignore("stateDir")
	switch offset, length := f.optionalNumber("nexthopNetAddrOffset"), f.optionalNumber("routeDstPrefixLen"); {
	case offset != nil && length != nil:
		a.spec.PolicyRouting = &v2alpha1.NetworkPolicyRouting{
			Derive: &v2alpha1.DerivedRoutes{NexthopNetAddrOffset: int64(*offset), RouteDstPrefixLen: *length},
		}
	case offset != nil || length != nil:
		f.fail("", "set both nexthopNetAddrOffset and routeDstPrefixLen, or neither")
	default:
		a.source.notef("changed: unlike with AMD's original plugin, a /31 has no implicit gateway; " +
			"to get it, set nexthopNetAddrOffset and routeDstPrefixLen to 0")
	}
	if keepsAll {
		a.plugin = pluginHostDevice
	}
}

func (a *attachment) readInfiniBandVF(f *fields, linkStateKey string) {
	if state := linkState(f.text(linkStateKey)); state != "" {
		a.spec.VF = &v2alpha1.NetworkVF{LinkState: state}
	}
	a.parameters.RDMA = f.flag("rdmaIsolation")
	const fix = "add the GUIDs of the VFs to the partition in the subnet manager"
	if f.flag("ibKubernetesEnabled") {
		f.dropped("ibKubernetesEnabled", "pods get no GUID of their own; %s", fix)
	}
	f.drop("pkey", "the driver does not assign a VF to a partition; "+fix)
}

// linkState returns the API's spelling of a VF's link state.
func linkState(text string) string {
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + strings.ToLower(text[1:])
}

// vfKeys are the keys that sriov-cni and SriovNetwork spell differently.
type vfKeys struct{ spoofCheck, linkState, minTxRate, maxTxRate string }

func (a *attachment) readVF(f *fields, keys vfKeys) {
	a.spec.Vlan = f.number("vlan")
	a.spec.VlanPriority = f.number("vlanQoS")
	if protocol := strings.ToLower(f.text("vlanProto")); protocol != "802.1q" {
		a.spec.VlanProtocol = protocol
	}
	vf := v2alpha1.NetworkVF{
		Trust: f.optionalFlag("trust"), SpoofCheck: f.optionalFlag(keys.spoofCheck),
		MinTxRate: f.optionalNumber(keys.minTxRate), MaxTxRate: f.optionalNumber(keys.maxTxRate),
		LinkState: linkState(f.text(keys.linkState)),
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
	filter := v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{devicekind.SRIOV}}
	fix := "add the annotation k8s.v1.cni.cncf.io/resourceName or set " + addressKey
	if a.takesAnyNIC() {
		filter.DeviceManagers = []string{devicekind.SRIOV, devicekind.Netdev}
		filter.IfNames = f.texts("device")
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
	a.ownPool = &pool{source: a.source, resourceKey: namedDevicePrefix + device[0], filter: filter}
	a.source.remarkf("changed: every node publishes its device %s if that is a physical NIC or a VF, unless the "+
		"node's own network uses it", device[0])
	if len(filter.PciAddrs) > 0 && a.takesAnyNIC() {
		a.source.remarkf("if %s is bound to vfio-pci, add allowVFIO: true and drivers: [vfio-pci] to its pool, and "+
			"driver: vfio-pci to its class", device[0])
	}
}

func (a *attachment) readMAC(f *fields) {
	text := f.text("mac")
	mac, err := net.ParseMAC(text)
	switch {
	case text == "":
	case a.hasFixedMAC() || a.plugin == pluginBond:
		f.dropped("mac", "an interface of type %s cannot have its own MAC address", a.plugin)
	case err != nil || len(mac) != 6 || mac[0]&1 != 0 || slices.Max(mac) == 0:
		f.fail("mac", "%.64q is not a unicast MAC address", text)
	default:
		a.parameters.MAC = mac.String()
	}
}
