// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// AdvertisedRoutes returns the routes that an attached interface has learned, the best one to each destination first.
func (m *Mover) AdvertisedRoutes(a *types.Attachment) (routes []types.AdvertisedRoute, _ error) {
	err := m.WithLink(a, func(_, pod *nic.Place, link netlink.Link) (err error) {
		routes, err = m.router.AdvertisedRoutes(pod, link.Attrs().Index)
		return err
	})
	return routes, err
}

// slaacSysctls returns the sysctls for SLAAC, keyed like the result of [sysctls].
func slaacSysctls(name string) map[string]string {
	files := map[string]string{}
	for sysctl, value := range map[string]int{
		"accept_ra": 2, "accept_ra_pinfo": 1, "autoconf": 1, "disable_ipv6": 0, "use_tempaddr": 0,
		"accept_ra_defrtr": 1, "ra_defrtr_metric": routing.AdvertisedMetric,
		// A prefix shorter than a provider's would act as a default route, and a /128 could take the pod's node.
		"accept_ra_rt_info_min_plen": 32, "accept_ra_rt_info_max_plen": 127,
		// The kernel would otherwise wait for up to a second before each probe.
		"router_solicitation_delay": 0,
	} {
		files["ipv6/conf/"+name+"/"+sysctl] = strconv.Itoa(value)
	}
	return files
}

// setInterfaceID gives the kernel the lower half of the link's addresses. Setting it again would remove them.
func setInterfaceID(pod *nic.Place, link netlink.LinkAttrs, s *types.SLAAC) error {
	if s == nil {
		return nil
	}
	conf, err := pod.IPConf(link.Index)
	switch {
	case err != nil || conf.Token == s.InterfaceID:
		return err
	case !conf.HasIPv6:
		return routing.PodConflict(problem.Errorf("the network has slaac, but interface %s has no IPv6", link.Name).
			Fix("turn IPv6 on in the node's kernel, and use an MTU of at least 1280"))
	}
	return pod.SetToken(link.Index, s.InterfaceID)
}

// stableAddresses returns the addresses of a link that SLAAC has made from the agent's interface ID. Deprecated ones
// count only while there is no other.
func stableAddresses(found *types.Attachment, s *types.SLAAC) []string {
	all := without(found.Learned, func(ip string) bool {
		prefix, _ := netip.ParsePrefix(ip)
		return !s.Gives(prefix)
	})
	if preferred := without(all, func(ip string) bool { return !slices.Contains(found.IPs, ip) }); preferred != nil {
		all = preferred
	}
	return all[:min(len(all), routing.MaxAdvertised)]
}
