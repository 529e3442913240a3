// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

// This file handles servers that know their clients only by MAC address. To such a server, all ipvlan subinterfaces of
// a NIC and the NIC itself are one client.

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// grantTime is how long an attach may take to get a new lease into the allocation table.
const grantTime = time.Minute

// grant is an address on an L2 segment.
type grant struct {
	parent  string
	vlan    int
	address netip.Addr
}

func grantOf(row *tables.DRAAllocation, lease *types.Lease) grant {
	return grant{row.Inventoried(), row.Config.VLAN(), lease.Address.Addr()}
}

// grants remembers the latest leases of ipvlan subinterfaces. The zero value is empty.
type grants struct {
	mu      sync.Mutex // guards holders
	holders map[grant]holder
}

type holder struct {
	device string
	since  time.Time
}

func (h holder) isOutdated() bool { return time.Since(h.since) > grantTime }

func (g *grants) add(row *tables.DRAAllocation, lease *types.Lease) {
	if row.Manager != types.DeviceManagerTypeIPvlan {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holders == nil {
		g.holders = map[grant]holder{}
	}
	maps.DeleteFunc(g.holders, func(_ grant, h holder) bool { return h.isOutdated() })
	g.holders[grantOf(row, lease)] = holder{row.DeviceName, time.Now()}
}

func (g *grants) remove(row *tables.DRAAllocation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.holders, func(_ grant, h holder) bool { return h.device == row.DeviceName })
}

// isTaken reports whether another device than the row's has got the lease's address lately.
func (g *grants) isTaken(row *tables.DRAAllocation, lease *types.Lease) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h, found := g.holders[grantOf(row, lease)]
	return found && h.device != row.DeviceName && !h.isOutdated()
}

// ipvlanCheck returns a function that refuses the leases which the row's device must not take because it is an ipvlan
// subinterface. own are the node's addresses.
func (c *Client) ipvlanCheck(row *tables.DRAAllocation, own []netip.Prefix) (func(*types.Lease) error, error) {
	if row.Manager != types.DeviceManagerTypeIPvlan {
		return func(*types.Lease) error { return nil }, nil
	}
	needed, err := device.NeededByNode(row.PreparedDevice, row.Config)
	return func(lease *types.Lease) error {
		isHolder := func(other *tables.DRAAllocation) bool {
			held := other.Config.Lease()
			isInUse := other.Attachment != nil || !other.Progress.ConfirmedUntil.IsZero()
			return held != nil && isInUse && other.DeviceName != row.DeviceName &&
				grantOf(other, held) == grantOf(row, lease)
		}
		var owner string
		switch addr := lease.Address.Addr(); {
		case isOwn(own, addr):
			owner = "the node"
		case c.granted.isTaken(row, lease), c.Siblings != nil && slices.ContainsFunc(c.Siblings(row), isHolder):
			owner = "another pod of the node"
		case needed.Why(addr) != "":
			return problem.Errorf("server %s offered %s, which %s", lease.Server, addr, needed.Why(addr)).Fix(fixServer)
		default:
			return nil
		}
		return problem.Errorf("server %s offered %s, which is an address of %s: it seems to know clients only by MAC "+
			"address, and ipvlan subinterfaces have that of their NIC", lease.Server, lease.Address, owner).
			Fix("use a network with a range that the server does not lease (kubectl ndev create --subnet --range)")
	}, err
}
