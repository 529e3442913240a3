// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Allocate returns a copy of the row with one address of each IP family that the row's network provides. If the network
// reserves addresses for pods, the pod gets its previous address.
//
// Allocate calls save before each request to the API server. save must write the chosen address to the journal, so that
// the agent can release the address after a crash.
//
// Allocate never waits for an address. If waiting could help, the error wraps [ErrUnavailable]. After an error the
// device has no address.
func (al *Allocator) Allocate(ctx context.Context, row *tables.DRAAllocation, save func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	network := row.Config.Joined
	if network == nil || network.Offer == nil {
		return row, nil
	}
	network, err := al.withoutUsedAddresses(network, row.Config.Annotated)
	if err == nil {
		network, err = withoutNeededAddresses(network, row)
	}
	if err != nil {
		return nil, problem.InNetwork(row.Config.Network, err)
	}
	a := &allocation{
		Allocator: al, row: row, network: network, blocks: map[string][]v2alpha1.CiliumNetworkDriverAddress{},
		mayHaveObject: al.mayHaveObject(row),
	}
	// Two nodes must try the same addresses for an owner.
	a.usesSpares = al.spares != nil && ownerLabel(row) == "" && !a.mayHaveObject
	saved := false
	a.save = func(row *tables.DRAAllocation) error {
		saved = true
		return save(row)
	}
	start := time.Now()
	allocated, err := a.allocateAll(ctx)
	al.Metrics.observe(start, err)
	if err == nil {
		al.setPendingRelease(row, false)
		return allocated, nil
	}
	al.logHolder(row, err)
	a.rollBack(context.WithoutCancel(ctx))
	// The API server may have created an object without answering, and the caller may fail to remove the journal entry.
	if saved || a.mayHaveObject {
		al.setPendingRelease(row, true)
		al.reconcileSoon()
	}
	return nil, problem.InNetwork(row.Config.Network, err)
}

// mayHaveObject reports whether an earlier attempt for the row's device may have created an Address object.
func (al *Allocator) mayHaveObject(row *tables.DRAAllocation) bool {
	al.mu.Lock()
	hasFailed := al.pendingRelease[claimDevice{row.ClaimUID, row.DeviceName}]
	al.mu.Unlock()
	return hasFailed || slices.ContainsFunc(al.held(), func(held *tables.DRAAllocation) bool {
		return held.ClaimUID == row.ClaimUID && held.DeviceName == row.DeviceName
	})
}

// allocation holds the state of one call of [Allocator.Allocate].
type allocation struct {
	*Allocator
	row     *tables.DRAAllocation
	save    func(*tables.DRAAllocation) error
	network *types.Network
	addrs   []netip.Prefix
	subnets []types.Subnet
	// blocks caches the addresses of all networks by block. The addresses are read after the network itself, so they
	// include every address that was allocated before the network last changed.
	blocks map[string][]v2alpha1.CiliumNetworkDriverAddress
	// mayHaveObject is true if the allocation must search for itself, to meet the object of an earlier attempt.
	mayHaveObject bool
	// usesSpares is true if the order of the candidates is free, and gotSpare if the latest address was a spare.
	usesSpares, gotSpare bool
}

// allocateAll allocates one address of each IP family. It prefers an address that the pod's virtual machine has, or that
// is reserved for the pod.
func (a *allocation) allocateAll(ctx context.Context) (*tables.DRAAllocation, error) {
	if err := a.checkFormerPods(ctx); err != nil {
		return nil, err
	}
	reserved, err := a.listReserved(ctx)
	if err != nil {
		return nil, err
	}
	for _, ipv4 := range []bool{true, false} {
		ok, err := a.allocateShared(ctx, reserved, ipv4)
		if !ok && err == nil {
			ok, err = a.allocateReserved(ctx, reserved, ipv4)
		}
		if err != nil {
			return nil, err
		} else if ok {
			continue
		}
		var full []types.Subnet
		for _, subnet := range a.network.Offer.Subnets {
			if subnet.Prefix.Addr().Is4() != ipv4 {
				continue
			}
			a.gotSpare = false
			err := a.allocateInSubnet(ctx, subnet)
			if err == nil && a.usesSpares && !subnet.Certain {
				key := networkSubnet{a.row.Config.Network, subnet.Prefix}
				a.spares.allocated(key, withoutBalancers(a.network.Offer, subnet), !a.gotSpare && a.crowded.has(key))
			}
			if err == nil {
				full = nil
				break
			}
			if !errors.Is(err, errFull) || subnet.Certain {
				return nil, err
			}
			full = append(full, subnet)
		}
		if len(full) > 0 {
			return nil, a.fullError(full)
		}
	}
	return a.with(a.addrs, a.subnets), nil
}

// with returns a copy of the row that has the given addresses.
func (a *allocation) with(addrs []netip.Prefix, subnets []types.Subnet) *tables.DRAAllocation {
	return a.row.With(func(r *tables.DRAAllocation) { r.Config.Joined = a.network.WithAddresses(addrs, subnets) })
}

// allocateInSubnet tries pseudo-random addresses by name. If they are all taken, the subnet is almost full, and
// allocateInSubnet lists blocks to find the last free addresses.
func (a *allocation) allocateInSubnet(ctx context.Context, subnet types.Subnet) error {
	if subnet.Certain {
		return a.allocateStatic(ctx, subnet, subnet.Addresses.Ranges()[0].From())
	}
	key := networkSubnet{a.row.Config.Network, subnet.Prefix}
	if isEmpty(subnet.Addresses) || !a.mayHaveObject && a.full.justSearched(key, a.choices(subnet)) {
		return errFull
	}
	seed := fmt.Sprintf("%s/%s/%s/%s", a.row.ClaimUID, a.row.Request, a.row.DeviceName, subnet.Prefix)
	if owner := ownerLabel(a.row); owner != "" {
		// Two nodes that allocate for the same pod at the same time pick the same address, so one of them has to wait.
		seed = fmt.Sprintf("%s/%s", owner, subnet.Prefix)
	}
	seen := map[netip.Prefix]bool{}
	taken := map[netip.Addr]bool{}
	if ok, err := a.probe(ctx, subnet, seed, taken); ok || err != nil {
		return err
	}
	try := func(block netip.Prefix) (bool, error) {
		if seen[block] {
			return false, nil
		}
		seen[block] = true
		return a.allocateInBlock(ctx, subnet, block, seed, taken)
	}
	draw := 0
	for addr := range draws(subnet.Addresses, seed) {
		if ok, err := try(blockOf(addr)); ok || err != nil {
			return err
		}
		draw++
		if draw == maxDraws {
			break
		}
	}
	for block := range blocksOf(subnet.Addresses) {
		if len(seen) > maxBlocks {
			break
		}
		if ok, err := try(block); ok || err != nil {
			return err
		}
	}
	a.full.add(key, a.choices(subnet))
	return errFull
}

// allocateInBlock allocates an address in the block, and skips those that are known to be taken.
func (a *allocation) allocateInBlock(ctx context.Context, subnet types.Subnet, block netip.Prefix, seed string, taken map[netip.Addr]bool) (bool, error) {
	if a.usesSpares { // The names are enough, because Run releases any object that this device had before a reboot.
		if err := a.markTaken(ctx, a.row.Config.Network, block, taken); err != nil {
			return false, err
		}
		return a.tryFree(ctx, subnet, freeIn(subnet.Addresses, block, taken, seed))
	}
	// A stale list costs at most one more attempt. Only a reservation needs a fresh list, because the pod must wait for
	// its reserved address and not get another one.
	fresh := ownerLabel(a.row) != ""
	objects, err := a.objects.InBlock(ctx, a.row.Config.Network, v2alpha1.AddressBlock(block.Addr()), fresh)
	if err != nil {
		return false, fmt.Errorf("list the addresses in %s: %w", block, err)
	}
	for i := range objects {
		addr, err := netip.ParseAddr(objects[i].Spec.Address)
		if err != nil {
			continue // the CRD schema rejects invalid addresses
		}
		taken[addr] = true
		if ok, err := a.reallocate(ctx, subnet, addr, &objects[i]); ok || err != nil {
			return ok, err
		}
	}
	return a.tryFree(ctx, subnet, freeIn(subnet.Addresses, block, taken, seed))
}

// tryFree allocates the first of the addresses that is still free. The later ones become spares.
func (a *allocation) tryFree(ctx context.Context, subnet types.Subnet, free []netip.Addr) (bool, error) {
	free = slices.DeleteFunc(free, a.isBalancer)
	for i, addr := range free {
		if ok, err := a.tryAddress(ctx, subnet, addr); ok || err != nil {
			if ok && a.usesSpares {
				a.spares.add(networkSubnet{a.row.Config.Network, subnet.Prefix}, free[i+1:]...)
			}
			return ok, err
		}
	}
	return false, nil
}

// allocateStatic allocates the static IP that the claim requests.
func (a *allocation) allocateStatic(ctx context.Context, subnet types.Subnet, addr netip.Addr) error {
	if ok, err := a.tryAddress(ctx, subnet, addr); ok || err != nil {
		return err
	}
	present, err := a.read(ctx, addr)
	if err != nil {
		return err
	}
	if present == nil {
		return problem.Errorf("%w: address %s was released just now", errFull, addr).Fix("wait for the next attempt")
	}
	if ok, err := a.reallocate(ctx, subnet, addr, present); ok || err != nil {
		return err
	}
	return a.takenError(ctx, a.row, present)
}

// reallocate allocates an address if an earlier attempt for the same device created the address's object. It returns
// false for any other object, and an error if the address is reserved for the pod but not released yet.
//
// The old object may already be deleted, or be about to be: by reconcile, by the operator, or by a request of the
// earlier attempt that is still in flight. reallocate therefore creates a new object, whose UID no such request
// matches.
func (a *allocation) reallocate(ctx context.Context, subnet types.Subnet, addr netip.Addr, object *v2alpha1.CiliumNetworkDriverAddress) (bool, error) {
	want := a.object(a.row, addr)
	switch {
	case !subnet.Addresses.Contains(addr) || object.DeletionTimestamp != nil:
		return false, nil
	case sameInstance(object, want): // deleting the object would take the address from the other pod
		return true, a.share(ctx, subnet, addr, object)
	case !sameHolder(object, want) && object.Spec.ReservedAs(&want.Spec):
		return false, heldError(object)
	case !sameHolder(object, want):
		return false, nil
	}
	if err := a.save(a.with(a.plus(subnet, addr))); err != nil {
		return false, err
	}
	if err := a.objects.Delete(ctx, object); err != nil && !apierrors.IsConflict(err) { // conflict: it has another owner
		return false, fmt.Errorf("delete the object of address %s from an earlier attempt: %w", addr, err)
	}
	return a.tryAddress(ctx, subnet, addr)
}

// tryAddress saves the address in the journal and then creates its object. It returns false if the address is taken.
func (a *allocation) tryAddress(ctx context.Context, subnet types.Subnet, addr netip.Addr) (bool, error) {
	if a.network.Offer.NeedsOverlapCheck {
		if err := a.checkOverlap(ctx, addr); err != nil {
			if subnet.Certain || !errors.Is(err, errUsed) {
				return false, err
			}
			return false, nil
		}
	}
	row := a.with(a.plus(subnet, addr))
	if err := a.save(row); err != nil {
		return false, err
	}
	crashpoint.Here(crashpoint.AddressBefore)
	err := a.objects.Create(ctx, a.object(row, addr))
	crashpoint.Here(crashpoint.AddressAfter)
	if apierrors.IsAlreadyExists(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("allocate address %s: %w", addr, err)
	}
	a.addrs, a.subnets = a.plus(subnet, addr)
	return true, nil
}

// checkOverlap returns an error if a device in the same VLAN got the address from another network. Object names include
// the network, so Create cannot detect that. The check is needed until the operator has checked the network, and
// for as long as the operator reports such addresses.
func (a *allocation) checkOverlap(ctx context.Context, addr netip.Addr) error {
	block := v2alpha1.AddressBlock(addr)
	objects, known := a.blocks[block]
	if !known {
		var err error
		objects, err = a.objects.InBlock(ctx, "", block, true)
		if err != nil {
			return fmt.Errorf("check whether another network uses address %s: %w", addr, err)
		}
		a.blocks[block] = objects
	}
	for i := range objects {
		spec := &objects[i].Spec
		other, err := netip.ParseAddr(spec.Address)
		isInUse := err == nil && other == addr && spec.State == v2alpha1.AddressInUse
		if isInUse && spec.Network != a.row.Config.Network && int(spec.Vlan) == a.network.VLAN {
			return overlapError(a.row, &objects[i])
		}
	}
	return nil
}

// plus returns the addresses and subnets allocated so far, with one more appended.
func (a *allocation) plus(subnet types.Subnet, addr netip.Addr) ([]netip.Prefix, []types.Subnet) {
	return append(slices.Clone(a.addrs), netip.PrefixFrom(addr, subnet.Prefix.Bits())), append(slices.Clone(a.subnets), subnet)
}

// rollBack releases the addresses that a failed call allocated.
func (a *allocation) rollBack(ctx context.Context) {
	if len(a.addrs) > 0 {
		a.Release(ctx, a.with(a.addrs, a.subnets))
	}
}
