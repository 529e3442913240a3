// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// defaultSysctls returns what an interface gets unless the user sets it, keyed like the result of [sysctls]. A
// converted network has those of its plugin instead.
func defaultSysctls(name string, config types.DeviceConfig) map[string]string {
	if config.CNISettings().Plugin != "" {
		return nil
	}
	files := sysctlsForIPv6(name, config)
	// Otherwise each interface answers for all of the pod's addresses, and one network's traffic then meets the policy
	// of another on the same L2 segment. A pod that adds addresses of its own often puts them on lo.
	if !config.AllowsSpoofing() && !config.IsAdministered {
		files["ipv4/conf/"+name+"/arp_ignore"] = "1"
	}
	// KubeVirt sets the link down and changes its MAC address. It must not keep or announce the guest's addresses.
	if config.Silent || config.Guest != types.NoGuest {
		delete(files, "ipv6/conf/"+name+"/keep_addr_on_down")
	} else {
		maps.Copy(files, notifySysctls(name))
	}
	return files
}

// sysctlsForIPv6 returns the sysctls with which an interface can get and keep its IPv6 addresses, if it has any.
func sysctlsForIPv6(name string, config types.DeviceConfig) map[string]string {
	if !slices.ContainsFunc(config.InPod().Addresses, func(a netip.Prefix) bool { return a.Addr().Is6() }) {
		return map[string]string{}
	}
	dir := "ipv6/conf/" + name
	return map[string]string{dir + "/disable_ipv6": "0", dir + "/keep_addr_on_down": "1"}
}

// notifySysctls make the kernel announce a new MAC address, as an ipvlan interface gets one whenever its parent does.
func notifySysctls(name string) map[string]string {
	return map[string]string{"ipv4/conf/" + name + "/arp_notify": "1", "ipv6/conf/" + name + "/ndisc_notify": "1"}
}

// isUnconfigured reports whether a link is still down or lacks an address. Any other link may belong to a running pod,
// which keeps its settings.
func isUnconfigured(pod *nic.Place, link netlink.LinkAttrs, config types.DeviceConfig) (bool, error) {
	if link.Flags&net.FlagUp == 0 {
		return true, nil
	}
	present, _, err := addresses(pod, link.Index)
	return slices.ContainsFunc(config.InPod().Addresses,
		func(a netip.Prefix) bool { return !slices.Contains(present, a.String()) }), err
}

// pluginSysctls returns the sysctls that a CNI plugin writes, keyed like the result of [sysctls].
func pluginSysctls(name string, config types.DeviceConfig) map[string]string {
	n := config.InPod()
	files := sysctlsForIPv6(name, config)
	if len(n.Addresses) == 0 && n.DHCP == nil {
		return files
	}
	switch config.CNI.Plugin {
	case "macvlan", "ipvlan":
		maps.Copy(files, notifySysctls(name))
	case "bridge":
		files["ipv4/conf/"+name+"/arp_notify"] = "1"
		files["ipv6/conf/"+name+"/accept_dad"] = "0"
	}
	return files
}
