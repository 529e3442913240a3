// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// settingsOf returns the string attributes that describe the device's configuration. An empty value means none. Lists
// are comma-separated, because older readers of the file do not support list attributes.
func settingsOf(config types.DeviceConfig) map[string]string {
	return map[string]string{
		"podBond": config.BondName(), "podRoutes": routesOf(config), "podSysctls": sysctlsOf(config),
	}
}

// routesOf formats routes as ip-route(8) does.
func routesOf(config types.DeviceConfig) string {
	n := config.InPod()
	if n == nil {
		return ""
	}
	var routes []string
	for _, r := range n.Routes {
		text := r.To.String()
		if r.Via.IsValid() {
			text += " via " + r.Via.String()
		}
		if r.OnLink {
			text += " onlink"
		}
		if r.Metric != 0 {
			text += fmt.Sprint(" metric ", r.Metric)
		}
		if r.Table != 0 {
			text += fmt.Sprint(" table ", r.Table)
		}
		if r.Preferred {
			text += " preferred"
		}
		routes = append(routes, text)
	}
	return strings.Join(routes, ",")
}

// sysctlsOf formats the sysctls of the claim's parameters, such as ipv4.arp_filter=1.
func sysctlsOf(config types.DeviceConfig) string {
	var sysctls []string
	add := func(family string, values map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			sysctls = append(sysctls, family+"."+name+"="+values[name])
		}
	}
	add("ipv4", config.InterfaceSysctlIPv4)
	add("ipv6", config.InterfaceSysctlIPv6)
	return strings.Join(sysctls, ",")
}
