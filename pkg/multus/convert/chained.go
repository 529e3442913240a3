// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl/confall"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// readChainedPlugin reads a CNI plugin that changes the interface of the main plugin.
func (a *attachment) readChainedPlugin(f *fields) {
	plugin := f.text("type")
	f.plugin = strings.TrimPrefix(plugin, "cnv-")
	switch {
	case f.plugin == "tuning":
		a.readTuning(f)
	case plugin == "sbr":
		a.readSourceRouting(f)
	case plugin == "vrf":
		a.link().VRF = &v2alpha1.NetworkVRF{Name: f.text("vrfname"), Table: f.number("table")}
	case plugin == "rdma" && a.movesHardware():
		a.parameters.RDMA = true
	case plugin == "bandwidth":
		a.readBandwidth(f)
		return
	case plugin == "route-override":
		a.readRouteOverride(f)
	default:
		dropPlugin(f, plugin)
		return
	}
	a.readCapabilities(f.child("capabilities"))
}

// dropPlugin reports a chained plugin that the driver lacks, with the settings that it had.
func dropPlugin(f *fields, plugin string) {
	what := fmt.Sprintf("the driver has no equivalent of the plugin %.64q", plugin)
	if settings := f.unreadKeys(); len(settings) > 0 {
		for i := range settings {
			settings[i] = advice.Word(settings[i])
		}
		what += " and its settings " + strings.Join(settings, ", ")
	}
	f.ignore(f.keys()...)
	// These plugins change neither addresses nor routes.
	if slices.Contains([]string{"firewall", "portmap", "rdma"}, plugin) {
		f.dropped("", "%s", what)
	} else {
		f.lost("", "%s; if the pods do not depend on it, remove it", what)
	}
}

// readCapabilities reads what a pod's annotation may set. Multus passes ips and mac even without a capability.
func (a *attachment) readCapabilities(f *fields) {
	a.offersMAC = f.flag("mac") || a.offersMAC
	f.ignore("ips", "deviceID", "CNIDeviceInfoFile")
	for key, value := range f.values {
		if value == false { // It asks the runtime for nothing.
			f.ignore(key)
		}
	}
}

// link returns the spec's interface settings, and creates them if necessary, so that the caller can change them.
func (a *attachment) link() *v2alpha1.NetworkInterface {
	a.spec.Interface = cmp.Or(a.spec.Interface, &v2alpha1.NetworkInterface{})
	return a.spec.Interface
}

func (a *attachment) readTuning(f *fields) {
	a.spec.MTU = cmp.Or(f.number("mtu"), a.spec.MTU)
	a.readMAC(f)
	a.ignoresMAC = a.hasFixedMAC()
	if f.number("txQLen") > maxTxQueueLength {
		f.fail("txQLen", "is more than %d", maxTxQueueLength)
	}
	a.cni.TxQueueLength = cmp.Or(f.optionalNumber("txQLen"), a.cni.TxQueueLength)
	f.ignore("dataDir")
	isTrusted := a.plugin != pluginSRIOV || (a.spec.VF != nil && ptr.Deref(a.spec.VF.Trust, false))
	if f.flag("promisc") && !isTrusted {
		f.dropped("promisc", "a PF ignores it for an untrusted VF; set trust")
	} else if f.flag("promisc") {
		a.link().Promiscuous = true
	}
	if f.flag("allmulti") {
		a.link().AllMulticast = true
	}
	sysctls := f.child("sysctl")
	for _, key := range sysctls.keys() {
		a.readSysctl(sysctls, key, ownDirectory)
	}
}

// interfaceSysctl matches a sysctl of an interface or of "all".
var interfaceSysctl = regexp.MustCompile(`^net[./](ipv[46])[./]conf[./]([\w-]+)[./](\w+)$`)

// The directories in conf through which the plugin tuning sets a sysctl for the network's interface.
const (
	ownDirectory = "IFNAME"
	// defaultDirectory has the values that a new interface starts with.
	defaultDirectory = "default"
)

// readSysctl reads one sysctl of the plugin tuning. own is the directory that stands for the network's interface.
func (a *attachment) readSysctl(f *fields, key, own string) {
	value := f.rawText(key)
	match := interfaceSysctl.FindStringSubmatch(key)
	if strings.ReplaceAll(key, "/", ".") == "net.ipv4.ip_forward" { // Linux has two names for this switch.
		match = interfaceSysctl.FindStringSubmatch("net.ipv4.conf.all.forwarding")
	}
	if match == nil || (match[2] != own && slices.Contains([]string{defaultDirectory, "lo", "eth0"}, match[2])) {
		f.dropped(key, "the driver sets only sysctls in the conf directory of IFNAME; "+
			"set others in the pod's securityContext.sysctls, or in an init container if they name the interface")
		return
	}
	isIPv4 := match[1] == "ipv4"
	ifName := match[2]
	name := match[3]
	allowed := ifsysctl.IPv6()
	if isIPv4 {
		allowed = ifsysctl.IPv4()
	}
	if err := allowed.Check(map[string]string{name: value}); err != nil {
		f.dropped(key, "%v", err)
		return
	}
	switch {
	case ifName == "all" && isOn(value) && confall.CombinationOf(match[1], name) == confall.SwitchedByAll:
		// The agent sets conf/all too, so the sysctl has its effect on all interfaces.
	case ifName == "all":
		f.changed(key, "it applies to this network's interface, and to no other")
	case ifName != ownDirectory:
		a.source.remarkf("%s: %s is taken as this network's interface", f.path, ifName)
	}
	sysctls := &a.link().SysctlIPv6
	if isIPv4 {
		sysctls = &a.link().SysctlIPv4
	}
	if *sysctls == nil {
		*sysctls = &v2alpha1.Sysctls{}
	}
	(**sysctls)[name] = v2alpha1.SysctlValue(value)
}
