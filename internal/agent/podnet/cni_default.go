// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
)

// Under Multus, a pod whose default route leaves eth0 loses the cluster. Here, a copy of the default routes of eth0
// serves the cluster's ranges and the replies from the addresses of eth0. The copy and its rules do not refer to the
// device, so they stay until the pod is deleted.
const (
	primaryTable     = firstSourceTable - 1
	specificPriority = rulePriority + 200
	primaryPriority  = specificPriority + 1
)

// takeDefaultRoute prepares the main table for a device's default route. If exclusively is true, it removes the default
// routes of eth0 in both families, as Multus does.
func (m *Mover) takeDefaultRoute(pod *nic.Place, exclusively bool) error {
	primary, err := pod.ByName(primaryInterface)
	if err != nil || primary == nil {
		return err
	}
	routes, err := pod.Routes(netlink.FAMILY_ALL, &netlink.Route{LinkIndex: primary.Attrs().Index},
		netlink.RT_FILTER_OIF)
	if err != nil {
		return err
	}
	for _, r := range routes {
		if r.Dst == nil || slices.Max(r.Dst.Mask) != 0 {
			continue
		}
		r.Flags &= unix.RTNH_F_ONLINK
		err := m.keepClusterOn(pod, r)
		if err == nil && exclusively {
			err = pod.DeleteRoute(&r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepClusterOn copies a default route of eth0, and adds the rules that select the copy.
func (m *Mover) keepClusterOn(pod *nic.Place, route netlink.Route) error {
	route.Table = primaryTable
	if err := ignoreExisting(addRoute(pod, &route)); err != nil {
		return err
	}
	rules, err := m.clusterRules(pod, route.Family, primaryPriority, primaryTable)
	if err != nil {
		return err
	}
	specific := newRule(route.Family, specificPriority, unix.RT_TABLE_MAIN)
	specific.SuppressPrefixlen = 0
	return addRules(pod, slices.Insert(rules, 0, specific))
}
