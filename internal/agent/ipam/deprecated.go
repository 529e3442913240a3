// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ipam

import (
	"context"
	"errors"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// takeTimeout is how long [Keeper.Take] waits for an address.
	takeTimeout = 30 * time.Second
	// minTakeDelay and maxTakeDelay bound the delay between the attempts of [Keeper.Take].
	minTakeDelay, maxTakeDelay = time.Second, 4 * time.Second
)

// atOnce is the context key of [AtOnce].
type atOnce struct{}

// AtOnce returns a context with which [Keeper.Take] does not wait for an address.
//
// Deprecated: Use [Keeper.Allocate], which never waits.
func AtOnce(ctx context.Context) context.Context { return context.WithValue(ctx, atOnce{}, true) }

// Take calls [Keeper.Allocate], and retries for up to 30 seconds while no address is available.
//
// Deprecated: Use [Keeper.Allocate], and retry on [ErrUnavailable].
func (k *Keeper) Take(ctx context.Context, row *tables.DRAAllocation, save func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	retry, start := backoff.New(minTakeDelay, maxTakeDelay), time.Now()
	for first := true; ; first = false {
		allocated, err := k.Allocate(ctx, row, save)
		if !errors.Is(err, ErrUnavailable) {
			return allocated, err
		}
		if first && k.waits != nil {
			k.waits(row, err.Error())
		}
		delay := retry.Next()
		if ctx.Value(atOnce{}) != nil || time.Since(start)+delay > takeTimeout || !pause.For(ctx, delay) {
			return nil, err
		}
	}
}

// Return calls [Keeper.Release].
//
// Deprecated: Use [Keeper.Release].
func (k *Keeper) Return(ctx context.Context, row *tables.DRAAllocation) { k.Release(ctx, row) }

// Leave calls [Keeper.Retain].
//
// Deprecated: Use [Keeper.Retain].
func (k *Keeper) Leave(claim kubetypes.UID, device string) { k.Retain(claim, device) }

// ReturnLeft calls [Keeper.ReleaseRetained].
//
// Deprecated: Use [Keeper.ReleaseRetained].
func (k *Keeper) ReturnLeft(claim kubetypes.UID) { k.ReleaseRetained(claim) }

// Holds calls [Keeper.CheckOwnership].
//
// Deprecated: Use [Keeper.CheckOwnership].
func (k *Keeper) Holds(ctx context.Context, row *tables.DRAAllocation) error {
	return k.CheckOwnership(ctx, row)
}

// Choose calls [WithStaticIPs].
//
// Deprecated: Use [WithStaticIPs].
func Choose(n *types.Network, asked []types.Address) (*types.Network, error) {
	return WithStaticIPs(n, asked)
}
