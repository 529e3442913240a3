// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Interfaces changes the addresses of interfaces that are in pods. [Host] implements it.
type Interfaces interface {
	// RemoveAddress removes an address and what depends on it. A missing address is not an error.
	RemoveAddress(a *types.Attachment, address netip.Prefix) error
	// ApplyLease adds the address and the routes of the configuration's lease, until the lease expires.
	ApplyLease(a *types.Attachment, config types.DeviceConfig) error
}

// Leases returns DHCP leases to their servers.
type Leases interface {
	// Release tells the server, through the row's attachment, that the row's lease is no longer in use.
	Release(ctx context.Context, row *tables.DRAAllocation) error
}

// SetLease replaces the lease of a row from [Executor.FollowInterfaces]. A nil lease removes the address from the pod.
func (e *Executor) SetLease(ctx context.Context, seen *tables.DRAAllocation, lease *types.Lease) error {
	return e.changeInPod(ctx, seen, func(m *move) error {
		// Update the kernel before the journal. After a crash, the journal then never has a longer lease than the
		// interface.
		former := m.row.Config.Lease()
		m.now.Config = m.row.Config.WithLease(lease)
		err := e.removeFormerAddresses(seen.Attachment, m.row.Config, m.now.Config)
		if err == nil && lease != nil {
			err = e.deps.Interfaces.ApplyLease(seen.Attachment, m.now.Config)
		}
		if err != nil {
			return err
		}
		// The pod keeps its address even if the disk is full. The agent's next run would merely ask the server for the
		// address earlier.
		err = e.deps.Journal.Save(m.now, !m.now.Releasing)
		if m.now.Attachment != nil && (former == nil || lease == nil) {
			m.now.Attachment = withLeasedAddress(m.now.Attachment, former, lease)
			err = errors.Join(err, e.updateMetadata(claimsOf([]*tables.DRAAllocation{m.now}), []*move{m}))
			e.deps.Links.Announce(m.now.Attachment, m.now.Config)
		}
		if err != nil {
			e.log.Warn("Cannot record a DHCP lease on the node",
				"device", seen.DeviceName, "pod", seen.Pod(), "error", err)
		}
		return nil
	})
}

// withLeasedAddress returns a copy of the attachment that lists the new lease's address instead of the former lease's
// address.
func withLeasedAddress(a *types.Attachment, former, lease *types.Lease) *types.Attachment {
	a = new(*a)
	a.IPs = slices.DeleteFunc(slices.Clone(a.IPs), func(ip string) bool {
		return former != nil && ip == former.Address.String() || lease != nil && ip == lease.Address.String()
	})
	if lease != nil {
		a.IPs = slices.Insert(a.IPs, 0, lease.Address.String())
	}
	return a
}

// removeFormerAddresses removes from the interface those addresses that only the former configuration has.
func (e *Executor) removeFormerAddresses(a *types.Attachment, former, config types.DeviceConfig) error {
	for _, address := range former.InPod().Addresses {
		if !slices.Contains(config.InPod().Addresses, address) {
			if err := e.deps.Interfaces.RemoveAddress(a, address); err != nil {
				return err
			}
		}
	}
	return nil
}

// releaseLeases releases the leases of devices that are about to leave their pod. It runs before any of those devices
// leaves, because a bond needs its members to send.
func (e *Executor) releaseLeases(ctx context.Context, moves []*move) {
	concurrently(filter(moves, func(m *move) bool { return m.now.Config.Lease() != nil }), func(m *move) {
		e.releaseLease(ctx, m.now)
		m.now.Config = m.now.Config.WithLease(nil)
	})
}

// releaseLease takes the row's leased address, if any, from the pod and then returns it to the server. A lease that
// cannot be released expires. The journal keeps the lease, which does no harm, because every attach asks a server.
func (e *Executor) releaseLease(ctx context.Context, row *tables.DRAAllocation) {
	lease := row.Config.Lease()
	if lease == nil || withInterface(row, nil) == nil {
		return
	}
	err := e.deps.Interfaces.RemoveAddress(row.Attachment, lease.Address)
	if err == nil {
		err = e.deps.Leases.Release(ctx, row)
	}
	if err != nil {
		e.log.Info("Cannot release a DHCP lease; it will expire", "device", row.DeviceName, "pod", row.Pod(),
			"address", lease.Address, "error", err)
	}
}
