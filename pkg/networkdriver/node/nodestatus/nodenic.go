// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ReasonNetRawOnNodeNIC is a pool whose ipvlan pods can pose as their node.
const ReasonNetRawOnNodeNIC = "NetRawOnNodeNIC"

// AddNetRawOnNodeNIC adds each pool that allows NET_RAW with ipvlan on the node's own NIC. The pool may be older than
// the node or its route, so nobody may have chosen that.
func (v *View) AddNetRawOnNodeNIC(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, devices []*tables.DRADevice) {
	devices = slices.DeleteFunc(slices.Clone(devices), func(d *tables.DRADevice) bool { return !d.IsNodeNIC() })
	if len(devices) == 0 {
		return
	}
	assignment, _ := pools.Assign(slices.Values(devices), slices.Values(v.Allocations), configs)
	for _, pool := range configs {
		if !pool.Wished && len(assignment[pool.PoolName]) > 0 && !(poolfilter.Port{Manager: devicekind.IPvlan}).RefusesNetRaw(&pool) {
			v.Notices = append(v.Notices, Problem{Reason: ReasonNetRawOnNodeNIC, Pools: []string{pool.PoolName},
				Message: problem.Sprintf("pool %s has ipvlan on the node's own NIC, where its pods can pose as the node "+
					"with NET_RAW", pool.PoolName).Fix("unless you trust them, set podCapabilities: None in that pool")})
		}
	}
}
