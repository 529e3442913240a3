// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Replacer gives a prepared device another address.
type Replacer struct {
	Allocator *Allocator
	Resolver  *Resolver
	// Governing returns the pool whose rules apply to a device.
	Governing func(*tables.DRAAllocation) string
}

// Replace allocates an address that is not among the foreign ones, calls save with the row's network in which that
// address replaces addr, and then releases addr. After an error, the device still has addr. The caller must hold the
// lock of the row's claim.
func (r Replacer) Replace(ctx context.Context, row *tables.DRAAllocation, addr netip.Addr, foreign []netip.Addr,
	save func(*types.Network) error) error {
	offered, err := r.offer(ctx, row, addr, foreign)
	if err != nil {
		return err
	}
	// The journal must not list an address before the device owns it, because the agent's next run would configure that
	// address. Until the journal lists the address, retain it, so that the reconciliation does not release it.
	al := r.Allocator
	al.Retain(row.ClaimUID, row.DeviceName)
	defer al.endRetention(row)
	allocated, err := al.Allocate(ctx, row.With(func(r *tables.DRAAllocation) { r.Config.Joined = offered }),
		func(*tables.DRAAllocation) error { return nil })
	if err != nil {
		return err
	}
	if err = save(withFamilyOf(row.Config.Joined, allocated.Config.Joined)); err != nil {
		addr = allocated.Config.Joined.Addresses[0].Addr()
	}
	al.discard(ctx, row, addr)
	return err
}

// offer returns the row's network without addresses, and with the current offer for the IP family of addr.
func (r Replacer) offer(ctx context.Context, row *tables.DRAAllocation, addr netip.Addr, foreign []netip.Addr,
) (*types.Network, error) {
	query := Query{Network: row.Config.Network, Namespace: row.ClaimNamespace, Pool: r.Governing(row)}
	found, err := r.Resolver.Resolve(ctx, []Query{query})
	if err != nil {
		return nil, err
	}
	network := *row.Config.Joined
	network.Offer = found[0].Offer
	network.Addresses = nil
	network.Routes = nil
	if network.Offer != nil {
		// The claim's own routes were checked against the subnet that the device is in. Another prefix of the node
		// may belong to another parent.
		stays := len(row.Config.Routes) > 0 || network.Offer.PerNode
		network.Offer.Subnets = slices.DeleteFunc(network.Offer.Subnets, func(s types.Subnet) bool {
			return s.Prefix.Addr().Is4() != addr.Is4() || stays && !s.Prefix.Contains(addr)
		})
	}
	if network.Offer == nil || len(network.Offer.Subnets) == 0 || found[0].VLAN != network.VLAN {
		return nil, problem.Errorf("the network has changed since the claim was prepared").Fix("recreate the pod")
	}
	used := append(slices.Clone(foreign), addr)
	for _, route := range row.Config.Joined.Routes {
		used = append(used, route.Via)
	}
	return withoutAddresses(&network, used)
}

// withFamilyOf returns a copy of the network in which the only address of the network other replaces the address of the
// same IP family. If the subnet differs, that family's routes are replaced too.
func withFamilyOf(n, other *types.Network) *types.Network {
	merged := *n
	address := other.Addresses[0]
	merged.Addresses = slices.Clone(n.Addresses)
	i := slices.IndexFunc(n.Addresses, func(a netip.Prefix) bool { return a.Addr().Is4() == address.Addr().Is4() })
	merged.Addresses[i] = address
	if n.Addresses[i].Masked() != address.Masked() {
		isOfFamily := func(r types.Route) bool { return r.To.Addr().Is4() == address.Addr().Is4() }
		kept := slices.DeleteFunc(slices.Clone(n.Routes), isOfFamily)
		merged.Routes = append(kept, other.Routes...)
	}
	return &merged
}

func (al *Allocator) endRetention(row *tables.DRAAllocation) {
	al.mu.Lock()
	defer al.mu.Unlock()
	delete(al.retained, claimDevice{row.ClaimUID, row.DeviceName})
}

// discard releases an address that the row's device does not use. It does not reserve the address for the pod, because
// a host that answers every probe could otherwise fill the network with reservations.
func (al *Allocator) discard(ctx context.Context, row *tables.DRAAllocation, addr netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	present, err := al.objects.Get(ctx, v2alpha1.AddressName(row.Config.Network, addr))
	switch want := al.object(row, addr); {
	case err != nil || !sameHolder(present, want):
	case present.Spec.IsShared():
		err = al.leave(ctx, present, want.Spec.FirstUser())
	default:
		err = al.objects.Delete(ctx, present)
	}
	if err != nil {
		al.log.Warn("Cannot release a replaced address, retrying in the background", "network", row.Config.Network,
			"address", addr, "claim", row.Claim(), "error", err)
		al.reconcileSoon()
	}
}
