// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"net/netip"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// maxProbes is how many candidates are read by name before blocks are listed. In a subnet that is 90% full, all
	// candidates are taken in one out of 850 allocations.
	maxProbes = 64
	// crowdedAfter is how many taken candidates in a row show that most of a subnet is in use.
	crowdedAfter = 3
)

// probe tries the seed's candidates one by one, and adds the unavailable ones to the set taken. The API server finds an
// object by name at a constant cost, whereas any list makes the API server scan all addresses of the cluster.
func (a *allocation) probe(ctx context.Context, subnet types.Subnet, seed string, taken map[netip.Addr]bool) (bool, error) {
	left := maxProbes
	key := networkSubnet{a.row.Config.Network, subnet.Prefix}
	if a.full.has(key) {
		left = 1
	}
	for addr := range draws(subnet.Addresses, seed) {
		// A concurrent allocation may have found spares since the last candidate.
		if ok, err := a.trySpares(ctx, subnet); ok || err != nil {
			return ok, err
		}
		if !taken[addr] {
			// The first choice is created without a prior read, so that a free address costs one request. In a crowded
			// subnet that create would usually fail, after a journal write and at several times the cost of a read.
			readFirst := len(taken) > 0 || a.crowded.has(key)
			ok, err := a.tryCandidate(ctx, subnet, addr, readFirst)
			if a.usesSpares && err == nil {
				a.spares.noteRead(key, ok)
			}
			if ok || err != nil {
				return ok, err
			}
			taken[addr] = true
			if len(taken) == crowdedAfter {
				a.crowded.add(key, nil)
			}
		}
		left--
		if left == 0 {
			break
		}
	}
	return false, nil
}

// tryCandidate allocates the address if it is free, or if an earlier attempt for the same device has it.
func (a *allocation) tryCandidate(ctx context.Context, subnet types.Subnet, addr netip.Addr, readFirst bool) (bool, error) {
	var present *v2alpha1.CiliumNetworkDriverAddress
	var err error
	if readFirst || a.isBalancer(addr) {
		// Create decides who gets the address, so a stale answer costs at most another attempt. Only two nodes that
		// allocate for the same owner must agree on the first free candidate.
		get := a.objects.Get
		if ownerLabel(a.row) == "" {
			get = a.objects.GetCached
		}
		present, err = a.readWith(ctx, get, addr)
		if err != nil {
			return false, err
		}
	}
	if present == nil {
		if a.isBalancer(addr) {
			return false, nil
		}
		if ok, err := a.tryAddress(ctx, subnet, addr); ok || err != nil {
			return ok, err
		}
		present, err = a.read(ctx, addr)
		if present == nil {
			return false, err
		}
	}
	return a.reallocate(ctx, subnet, addr, present)
}

// read returns the object of an address of the network, or nil if there is none.
func (a *allocation) read(ctx context.Context, addr netip.Addr) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	return a.readWith(ctx, a.objects.Get, addr)
}

type getFunc func(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error)

func (a *allocation) readWith(ctx context.Context, get getFunc, addr netip.Addr,
) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	present, err := get(ctx, v2alpha1.AddressName(a.row.Config.Network, addr))
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the owner of address %s: %w", addr, err)
	}
	return present, nil
}
