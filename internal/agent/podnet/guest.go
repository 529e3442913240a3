// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/agent/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// This file adapts an interface to a virtual machine's guest, which has the same MAC address and IP addresses.

// silenced returns the configuration with which the pod's kernel sends nothing on a silent interface. The interface
// keeps its IPv4 address and routes, from which KubeVirt answers the guest's DHCP requests. KubeVirt gives a guest no
// IPv6 address.
func silenced(config types.DeviceConfig) types.DeviceConfig {
	if !config.Silent {
		return config
	}
	ipv4 := map[string]string{}
	maps.Copy(ipv4, config.InterfaceSysctlIPv4)
	ipv4["arp_ignore"], ipv4["arp_notify"], ipv4["forwarding"] = "8", "0", "0"
	config.InterfaceSysctlIPv4, config.InterfaceSysctlIPv6 = ipv4, map[string]string{"disable_ipv6": "1"}
	config.Addresses = slices.DeleteFunc(slices.Clone(config.Addresses), func(a types.Address) bool { return a.Addr.Is6() })
	config.Routes = onlyIPv4(config.Routes)
	if config.Joined != nil {
		n := *config.Joined
		n.Addresses = slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Prefix) bool { return a.Addr().Is6() })
		n.Routes, config.Joined = onlyIPv4(n.Routes), &n
	}
	if config.CNI != nil {
		cni := *config.CNI
		cni.Routes, config.CNI = onlyIPv4(cni.Routes), &cni
	}
	return config
}

func onlyIPv4(routes []types.Route) []types.Route {
	return slices.DeleteFunc(slices.Clone(routes), func(r types.Route) bool { return r.To.Addr().Is6() })
}

// ignoreGuestTraffic removes the local routes of a silent interface's addresses. The pod would otherwise answer the
// guest's packets that a switch floods.
func ignoreGuestTraffic(pod *nic.Place, index int, config types.DeviceConfig) error {
	if !config.Silent {
		return nil
	}
	for _, a := range config.InPod().Addresses {
		err := pod.DeleteRoute(&netlink.Route{
			LinkIndex: index, Dst: netipx.AddrIPNet(a.Addr()), Type: unix.RTN_LOCAL, Scope: unix.RT_SCOPE_HOST,
			Table: cmp.Or(vrfTable(config.LinkSettings().VRF), unix.RT_TABLE_LOCAL),
		})
		if err != nil {
			return fmt.Errorf("remove the local route of %s: %w", a, err)
		}
	}
	return nil
}

// checkGuestLease returns an error unless a bridged guest has the leased address. The agent cannot change a guest's
// address. bridged is false if the link has no guest.
func checkGuestLease(pod *nic.Place, index int, lease *types.Lease) (bridged bool, _ error) {
	link, err := pod.ByIndex(index)
	if link == nil {
		return false, err
	}
	guest, err := packet.Guest(pod.Conn, link)
	if guest == nil {
		return false, err
	}
	ips, err := addresses(pod, guest.Attrs().Index)
	if err == nil && !slices.Contains(ips, lease.Address.String()) {
		err = fmt.Errorf("the new lease is for %s, but the guest has %v; restart the virtual machine", lease.Address, ips)
	}
	return true, err
}
