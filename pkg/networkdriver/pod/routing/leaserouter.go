// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Replies from a leased address to other subnets would follow the default route out of eth0, where the pod's CNI plugin
// drops them. The lease's router gets them instead. Nobody has asked for that route, so it yields to the workload's rules,
// to more specific routes, and to a default route that the workload sets on the link itself:
//
//	32765: from 192.168.1.50 lookup main suppress_prefixlength 0
//	32765: from 192.168.1.50 lookup main suppress_ifgroup 0
//	32765: from 192.168.1.50 lookup firstLeaseTable+index
//
// With policy routing, only the last rule is needed, because the link's own routes precede it; see gateway.go.
// That file also keeps the main table from taking these replies to the pod's other networks.
const firstLeaseTable = 1 << 28

// routeThroughRouter adds those rules, and follows a change of the router. A converted network gets only what the dhcp
// plugin would give it, and a VRF has only its own table.
func (rt *Router) routeThroughRouter(pod *nic.Place, link netlink.LinkAttrs, config types.DeviceConfig) error {
	lease := config.Lease()
	if config.CNI != nil || config.LinkSettings().VRF.Name != "" {
		return nil
	}
	lister := rt.routesOf(pod.NS)
	defer lister.close()
	p := &plan{link: link}
	table := firstLeaseTable + link.Index
	present, err := lister.list(routeFilter{family: netlink.FAMILY_V4, table: table, limit: maxListedRoutes})
	if err != nil {
		return err
	}
	if !lease.Router.IsValid() { // The server may have sent one earlier. The rules then find an empty table.
		p.routes = changeRoutes(present, nil)
		return p.apply(pod, false)
	}
	route := types.Route{To: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Via: lease.Router, OnLink: true}
	p.routes = changeRoutes(present, []netlink.Route{*p.kernelRoute(route, table)})
	s := leaseStage // another device's preferred route must not apply
	if slices.Contains(preferredFamilies(config), netlink.FAMILY_V4) {
		s = lastStage
	}
	router := ruleFrom(lease.Address.Addr(), s, table)
	if !config.InPod().PolicyRouting || link.Group != gatewayGroup {
		specific := specificRule(netlink.FAMILY_V4, s)
		specific.Src = router.Src
		p.rules = append(p.rules, specific, onLinkRule(*router, s))
	}
	p.rules = append(p.rules, router)
	return p.apply(pod, false)
}
