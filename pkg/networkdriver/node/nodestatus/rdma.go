// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/problem"
)

// AddRefusedRDMA adds each pool that would refuse a claim for RDMA because of the kernel's mode. That is only a notice,
// because most pools of such cards serve no RDMA. Call it after [View.ExplainPools].
func (v *View) AddRefusedRDMA(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, devices []*tables.DRADevice,
	allowedByFlag bool,
) {
	if v.RDMAMode != rdma.ModeShared || v.PoolMessages == nil {
		return
	}
	assignment, _ := pools.Assign(slices.Values(devices), slices.Values(v.Allocations), configs)
	for _, pool := range configs {
		isRefused := func(d *tables.DRADevice) bool {
			return device.NeedsExclusiveRDMA(device.InfoOf(d.Dev).RDMADevice(), pool, allowedByFlag)
		}
		name := pool.PoolName
		if pool.Mode == v2alpha1.ModeAllocateOnly || !slices.ContainsFunc(assignment[name], isRefused) {
			continue
		}
		message := device.SharedModeError(name).Error()
		v.Notices = append(v.Notices, Problem{Reason: problem.ReasonRDMAShared, Pools: []string{name}, Message: message})
		if other := v.PoolMessages[name]; other != "" {
			message = problem.Join([]string{other, message})
		}
		v.PoolMessages[name] = message
	}
}
