// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/nic"
)

// addOverLearned adds an IPv6 route whose destination and metric are taken. It returns EEXIST unless the pod's second
// networks have learned the other routes from router advertisements. Had those come a moment later, the kernel would
// have put them behind this route.
func addOverLearned(pod *nic.Place, route *netlink.Route) error {
	eth0, eth0Err := pod.ByName(primaryInterface)
	rivals, err := pod.Routes(netlink.FAMILY_V6, route, netlink.RT_FILTER_TABLE)
	if err := errors.Join(eth0Err, err); err != nil {
		return err
	}
	to := destination(*route)
	metric := ipspec.Metric(to, route.Priority)
	rivals = slices.DeleteFunc(rivals,
		func(r netlink.Route) bool { return r.Priority != metric || destination(r) != to })
	if slices.ContainsFunc(rivals, func(r netlink.Route) bool {
		return r.Protocol != unix.RTPROT_RA || eth0 != nil && r.LinkIndex == eth0.Attrs().Index
	}) {
		return unix.EEXIST
	}
	for _, r := range rivals { // The next advertisement brings each back, unless it has the same next hop.
		if err := pod.DeleteRoute(&r); err != nil {
			return err
		}
	}
	return pod.PrependRoute(route)
}
