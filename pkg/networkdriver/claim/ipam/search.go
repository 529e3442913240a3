// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// searchDelay lets a pod's start end before the search for the next pod's address begins.
	searchDelay = 250 * time.Millisecond
	// maxStaleSpares is how many spares an allocation finds taken before it drops the others.
	maxStaleSpares = 2
)

// trySpares allocates one of the subnet's spares, if the allocation may.
func (a *allocation) trySpares(ctx context.Context, subnet types.Subnet) (bool, error) {
	key := networkSubnet{a.row.Config.Network, subnet.Prefix}
	for stale := 0; a.usesSpares; {
		addr := a.spares.take(key)
		if !addr.IsValid() {
			break
		}
		if !subnet.Addresses.Contains(addr) || a.isBalancer(addr) { // The network or the node has changed.
			continue
		}
		if ok, err := a.tryAddress(ctx, subnet, addr); ok || err != nil {
			a.gotSpare = ok
			return ok, err
		}
		stale++
		if stale == maxStaleSpares {
			a.spares.discard(key)
			break
		}
	}
	return false, nil
}

// keepSpares searches for spares after allocations, until the context ends. An idle node makes no request.
func (al *Allocator) keepSpares(ctx context.Context) {
	for {
		used := al.spares.used.Changed()
		due := al.spares.takeDue()
		for _, key := range slices.SortedFunc(maps.Keys(due), func(a, b networkSubnet) int {
			return strings.Compare(fmt.Sprint(a), fmt.Sprint(b))
		}) {
			if err := al.searchSpares(ctx, key, due[key], fmt.Sprint(al.node, time.Now().UnixNano())); err != nil {
				al.log.Debug("Cannot search for free addresses; the next pod will",
					"network", key.network, "error", err)
			}
		}
		select {
		case <-used:
		case <-ctx.Done():
		}
		if !concurrency.Sleep(ctx, searchDelay) {
			return
		}
	}
}

// searchSpares reads until the subnet has enough spares. It gives up after one list, or where an allocation would list.
func (al *Allocator) searchSpares(ctx context.Context, key networkSubnet, subnet types.Subnet, seed string) error {
	ctx, cancel := context.WithTimeout(ctx, backgroundTimeout)
	defer cancel()
	left := maxProbes
	for addr := range draws(subnet.Addresses, seed) {
		left--
		if left < 0 || !al.spares.isShort(key) {
			break
		}
		if al.spares.beginList(key) {
			taken := map[netip.Addr]bool{}
			if err := al.markTaken(ctx, key.network, blockOf(addr), taken); err != nil {
				return err
			}
			al.spares.add(key, freeIn(subnet.Addresses, blockOf(addr), taken, seed)...)
			break
		}
		_, err := al.objects.GetCached(ctx, v2alpha1.AddressName(key.network, addr))
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		al.spares.noteRead(key, err != nil)
		if err != nil {
			al.spares.add(key, addr)
		}
	}
	return nil
}

// markTaken adds the block's addresses that have an object to the set taken.
func (al *Allocator) markTaken(ctx context.Context, network string, block netip.Prefix,
	taken map[netip.Addr]bool) error {
	names, err := al.objects.NamesInBlock(ctx, network, v2alpha1.AddressBlock(block.Addr()))
	if err != nil {
		return fmt.Errorf("list the addresses in %s: %w", block, err)
	}
	for addr := block.Addr(); block.Contains(addr); addr = addr.Next() {
		if names.Has(v2alpha1.AddressName(network, addr)) {
			taken[addr] = true
		}
	}
	return nil
}
