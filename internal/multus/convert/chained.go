// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"regexp"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ifsysctl"
)

// readChainedPlugin reads a CNI plugin that changes the interface of the main plugin.
func (a *attachment) readChainedPlugin(f *fields) {
	switch plugin := f.text("type"); {
	case plugin == "tuning":
		a.readTuning(f)
	case plugin == "sbr":
		a.spec.PolicyRouting = &v2alpha1.NetworkPolicyRouting{}
	case plugin == "vrf":
		a.link().VRF = &v2alpha1.NetworkVRF{Name: f.text("vrfname"), Table: f.number("table")}
	case plugin == "rdma" && (a.plugin == pluginSRIOV || a.plugin == pluginHostDevice):
		a.parameters.RDMA = true
	default:
		f.ignore(f.keys()...)
		f.dropped("", "the driver has no equivalent of the plugin %.64q", plugin)
		return
	}
	readCapabilities(f.child("capabilities"))
}

// readCapabilities reads what a pod's annotation may set. The webhook always accepts ips and mac.
func readCapabilities(f *fields) { f.ignore("ips", "mac") }

// link returns the spec's interface settings, and creates them if necessary, so that the caller can change them.
func (a *attachment) link() *v2alpha1.NetworkInterface {
	a.spec.Interface = cmp.Or(a.spec.Interface, &v2alpha1.NetworkInterface{})
	return a.spec.Interface
}

func (a *attachment) readTuning(f *fields) {
	a.spec.MTU = cmp.Or(f.number("mtu"), a.spec.MTU)
	a.readMAC(f)
	if f.flag("promisc") {
		a.link().Promiscuous = true
	}
	if f.flag("allmulti") {
		a.link().AllMulticast = true
	}
	sysctls := f.child("sysctl")
	for _, key := range sysctls.keys() {
		a.readSysctl(sysctls, key)
	}
}

// interfaceSysctl matches a sysctl of the plugin's own interface, of "all", or of an interface with one of Multus'
// default names.
var interfaceSysctl = regexp.MustCompile(`^net[./](ipv[46])[./]conf[./](IFNAME|all|net[0-9]+)[./](\w+)$`)

func (a *attachment) readSysctl(f *fields, key string) {
	value, match := f.text(key), interfaceSysctl.FindStringSubmatch(key)
	if match == nil {
		f.dropped(key, "the driver sets only sysctls of its own interface; use the pod's securityContext.sysctls")
		return
	}
	isIPv4, ifName, name := match[1] == "ipv4", match[2], match[3]
	allowed := ifsysctl.IPv6()
	if isIPv4 {
		allowed = ifsysctl.IPv4()
	}
	if err := allowed.Check(map[string]string{name: value}); err != nil {
		f.dropped(key, "%v", err)
		return
	}
	if ifName != "IFNAME" {
		f.changed(key, "it applies to this network's interface, and to no other")
	}
	sysctls := &a.link().SysctlIPv6
	if isIPv4 {
		sysctls = &a.link().SysctlIPv4
	}
	*sysctls = cmp.Or(*sysctls, &v2alpha1.Sysctls{})
	(**sysctls)[name] = v2alpha1.SysctlValue(value)
}
