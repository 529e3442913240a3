// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dad

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// maxAddresses is how many addresses of one IP family an attach tries.
const maxAddresses = 3

// Events records events on the pod that uses a device.
type Events interface {
	// DuplicateAddress reports that another host has an address of the row's device.
	DuplicateAddress(row *tables.DRAAllocation, message string)
}

// Allocated replaces addresses from a network's subnets.
type Allocated interface {
	// Replace gives up one address of the row. It calls save with the row's network, in which the address is replaced
	// by one that is not among the foreign addresses.
	Replace(ctx context.Context, row *tables.DRAAllocation, addr netip.Addr, foreign []netip.Addr,
		save func(*types.Network) error) error
}

// Leased replaces addresses from DHCP servers.
type Leased interface {
	// Replace declines the row's lease. It calls save twice with the row's network: first without the lease, and then
	// with a new lease.
	Replace(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error
}

// Preventer is the executor's address step for networks with the mode Prevent.
type Preventer struct {
	Probes    Probes
	Allocated Allocated
	Leased    Leased
	Events    Events

	foreign  foreignAddresses
	declines declines
}

// Applies reports whether the device's addresses must be probed before its pod starts.
func (*Preventer) Applies(row *tables.DRAAllocation) bool {
	return row.Config.Detection() == v2alpha1.DetectionPrevent
}

// Run returns nil once no other host has an address of the device, or if the interface cannot probe.
func (p *Preventer) Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	saveRow := func(network *types.Network) error {
		row = row.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
		return save(network)
	}
	for tried, unprobed := 1, row.Config.InPod().Addresses; len(unprobed) > 0; tried++ {
		conflicts, err := p.Probes.Probe(ctx, row.Attachment, unprobed)
		if errors.Is(err, packet.ErrNoBroadcast) {
			return nil // the Reporter records that in the claim's status
		}
		if err != nil {
			return fmt.Errorf("network %s: probe for duplicate addresses: %w", row.Config.Network, err)
		}
		for _, c := range conflicts {
			if err := p.replace(ctx, row, c, tried, saveRow); err != nil {
				return fmt.Errorf("network %s: %s, and %w", row.Config.Network, c, err)
			}
			p.Events.DuplicateAddress(row,
				fmt.Sprintf("network %s: %s, so device %s takes another address",
					row.Config.Network, c, row.DeviceName))
		}
		unprobed = slices.DeleteFunc(slices.Clone(row.Config.InPod().Addresses), func(a netip.Prefix) bool {
			return !slices.ContainsFunc(conflicts, func(c Conflict) bool { return c.Address.Is4() == a.Addr().Is4() })
		})
	}
	return nil
}

// replace replaces the address of a conflict. The text of an error completes the sentence "HOST has ADDRESS, and ...".
func (p *Preventer) replace(ctx context.Context, row *tables.DRAAllocation, c Conflict, tried int,
	save func(*types.Network) error) (err error) {
	const fix = "exclude the addresses of other hosts from the network, or find the host that answers every probe"
	isTaken := func(a types.Address) bool { return a.Addr == c.Address }
	if a := row.Config.Annotated; a != nil && slices.ContainsFunc(a.Addresses, isTaken) {
		return problem.Errorf("the pod's annotation requests that address").
			Fix("recreate the pod with another one, or remove it from that host")
	}
	if slices.ContainsFunc(row.Config.Addresses, isTaken) {
		return problem.Errorf("the claim requests that address").
			Fix("request another one, or remove it from that host")
	}
	foreign, ok := p.foreign.add(row.Config.Network, c.Address)
	switch {
	case !ok:
		return fmt.Errorf("other hosts have answered for %d more addresses within %s; %s", maxForeign, foreignTime, fix)
	case tried == maxAddresses:
		return fmt.Errorf("the %d addresses tried before it were in use too; %s", maxAddresses-1, fix)
	case row.Config.UsesDHCP() && c.Address.Is4():
		if !p.declines.allow(row.Config.Network, c.MAC) {
			return fmt.Errorf("declining more leases could use up the DHCP server's pool; %s", fix)
		}
		err = p.Leased.Replace(ctx, row, save)
	default:
		err = p.Allocated.Replace(ctx, row, c.Address, foreign, save)
	}
	if err != nil {
		return fmt.Errorf("the device cannot get another address: %w", err)
	}
	return nil
}
