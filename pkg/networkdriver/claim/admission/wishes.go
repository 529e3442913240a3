// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A wish is what a network asks of a node with its field device. The agent turns the wishes into pools, which several
// networks can share, and this file holds each claim to the wish of its own network. For example, the networks "fast"
// and "plain" both name the physical NIC eth1, and only "fast" sets deviceClass.driver to vfio-pci:
//
//   - A claim in "fast" may have eth1 bound to vfio-pci.
//   - A claim in "plain" that asks for that driver is refused, although its device comes from the same pool.
//   - A claim in either network is refused if the scheduler has allocated another NIC to it.

// checkDevice refuses a device that is not of the NIC that its network names, or not on one of that network's nodes. The
// wish is nil for a network without the field device.
func checkDevice(merged *wishes.Merged, wish *v2alpha1.Wish, pool string, d types.Device) error {
	if wish == nil {
		return nil
	}
	var err error
	switch o := merged.Of(wish.Key); {
	case o == nil:
		err = problem.Errorf("this node has not been configured for the network's device").
			Fix("check that device.nodeSelector selects the node, and that the operator runs")
	case o.Skipped != "":
		err = errors.New("this node has skipped the network's device; the network's status has the cause")
	case !pools.Serves(merged, o, pool, d):
		err = problem.Errorf("spec.device allows only %s devices of %s, and the pod has got another", o.Port.Manager, o.Port.NIC).
			Fix("if the network has changed, delete the pod; otherwise, request the network's own class")
	default:
		return nil
	}
	return problem.PoolRefused.Wrap(err)
}

// poolFor returns the pool with the rights that it gives to the device. Networks share a pool that the agent has added,
// but each has only the rights of its own wish.
func (c *Checker) poolFor(w *wanted) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	pool := c.Pool(w.pool)
	pool.Claims, _ = c.Pools.ClaimParameters(w.pool)
	if pool.Wished {
		pool.AllowVFIO = w.wish != nil && w.wish.AllowVFIO
		pool.AllowSharedRDMA = w.wish != nil && w.wish.AllowSharedRDMA
	}
	return pool
}

// checkWish is [checkDevice], and also refuses what only another network of the pool has asked for.
func (c *Checker) checkWish(w *wanted) error {
	merged := c.Wishes()
	if err := checkDevice(merged, w.wish, w.pool, w.entry.Dev); err != nil {
		return problem.InNetwork(w.config.Network, err)
	}
	switch pool := c.poolFor(w); {
	case !pool.Wished:
	case w.config.Driver != "" && w.manager.String() == devicekind.Netdev && !pool.AllowVFIO:
		return problem.Refusal(problem.Errorf("request %q: driver: the claim's network does not allow %s for the NIC of pool %s",
			w.request, w.config.Driver, w.pool).Fix("set deviceClass.driver in a network that names this NIC, and join that"))
	case w.config.RDMA && device.InfoOf(w.entry.Dev).IsShared() && (w.wish == nil || !w.wish.SharesParentRDMA()):
		return problem.Refusal(problem.Errorf("request %q: rdma: the claim's network does not share the RDMA device of its parent",
			w.request).Fix("set rdma: true in the parent of the network's device"))
	}
	return nil
}
