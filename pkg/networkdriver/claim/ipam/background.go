// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/required"
)

// backgroundTimeout bounds the release of a device's addresses when no claim waits for the release. The timeout is
// long, because giving up on a busy API server adds to that server's load: the retry needs a read, and then a list.
const backgroundTimeout = 30 * time.Second

// BackgroundAllocator is an [Allocator] whose Release does not wait for the API server, so that Unprepare does not wait
// either. If the agent is killed first, its next run finds the addresses unused and releases them. It also
// searches for [spares].
type BackgroundAllocator struct {
	*Allocator
	created *createdObjects
	// flushing has a lock for each claim whose queued addresses are being released.
	flushing concurrency.KeyLocks[kubetypes.UID]
	added    concurrency.Signal

	queuedMu sync.Mutex // guards queued
	queued   map[kubetypes.UID][]*tables.DRAAllocation
}

// NewBackgroundAllocator returns the BackgroundAllocator of one node.
func NewBackgroundAllocator(p Params) *BackgroundAllocator {
	required.Fields(p)
	created := &createdObjects{Objects: p.Objects, byName: map[string]*v2alpha1.CiliumNetworkDriverAddress{}}
	p.Objects = created
	allocator := NewAllocator(p)
	allocator.spares = &spares{subnets: map[networkSubnet]*stock{}}
	return &BackgroundAllocator{
		Allocator: allocator, created: created, queued: map[kubetypes.UID][]*tables.DRAAllocation{},
	}
}

// Release queues the release of the row's addresses for [BackgroundAllocator.Run].
func (b *BackgroundAllocator) Release(_ context.Context, row *tables.DRAAllocation) {
	if row.Config.Joined == nil || len(row.Config.Joined.Addresses) == 0 {
		return
	}
	b.queuedMu.Lock()
	defer b.queuedMu.Unlock()
	b.queued[row.ClaimUID] = append(b.queued[row.ClaimUID], row)
	b.added.Notify()
}

// Allocate is [Allocator.Allocate], after the claim's queued releases. Otherwise, the claim could adopt its former
// address and then lose it to the queued release.
func (b *BackgroundAllocator) Allocate(ctx context.Context, row *tables.DRAAllocation,
	save func(*tables.DRAAllocation) error) (*tables.DRAAllocation, error) {
	if err := b.flush(ctx, row.ClaimUID); err != nil {
		return nil, err
	}
	return b.Allocator.Allocate(ctx, row, save)
}

// Run releases the queued addresses and runs [Allocator.Run]. When the context ends, Run continues to process the queue
// for a short time.
func (b *BackgroundAllocator) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(panics.Guard(func() { b.keepSpares(ctx) }))
	running.Go(panics.Guard(func() {
		for ctx.Err() == nil {
			added := b.added.Changed()
			b.flushAll(ctx)
			select {
			case <-added:
			case <-ctx.Done():
			}
		}
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		b.flushAll(last)
	}))
	return b.Allocator.Run(ctx)
}

func (b *BackgroundAllocator) flushAll(ctx context.Context) {
	b.queuedMu.Lock()
	claims := slices.Sorted(maps.Keys(b.queued))
	b.queuedMu.Unlock()
	for _, claim := range claims {
		if b.flush(ctx, claim) != nil {
			return
		}
	}
}

// flush makes one attempt to release the claim's queued addresses, or waits for a running attempt. [Allocator.Run]
// retries a release that fails, so flush fails only if the context ends.
func (b *BackgroundAllocator) flush(ctx context.Context, claim kubetypes.UID) error {
	unlock, err := b.flushing.Lock(ctx, claim)
	if err != nil {
		return err
	}
	defer unlock()
	b.queuedMu.Lock()
	rows := b.queued[claim]
	delete(b.queued, claim)
	b.queuedMu.Unlock()
	for _, row := range rows {
		if !b.releaseCreated(ctx, row) {
			b.Allocator.Release(context.WithoutCancel(ctx), row)
		}
	}
	return nil
}

// releaseCreated releases the row's addresses without reading them first. It returns false unless this run of the agent
// has created all of their objects and nobody has changed them since.
func (b *BackgroundAllocator) releaseCreated(ctx context.Context, row *tables.DRAAllocation) bool {
	ctx, cancel := context.WithTimeout(ctx, backgroundTimeout)
	defer cancel()
	for _, a := range row.Config.Joined.Addresses {
		want := b.object(row, a.Addr())
		object := b.created.take(want.Name)
		if object == nil || !sameHolder(object, want) || b.releaseObject(ctx, object, want.Spec.FirstUser()) != nil {
			return false
		}
		crashpoint.Here(crashpoint.AddressReturned)
		b.log.Debug("Released address", "network", row.Config.Network, "address", a.Addr(), "claim", row.Claim())
	}
	return true
}

// createdObjects remembers each object from its creation until its next write. A write with the remembered UID and
// resource version fails if the object has changed.
type createdObjects struct {
	Objects
	mu     sync.Mutex // guards byName
	byName map[string]*v2alpha1.CiliumNetworkDriverAddress
}

func (c *createdObjects) Create(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	err := c.Objects.Create(ctx, address)
	if err == nil && address.UID != "" {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.byName[address.Name] = address.DeepCopy()
	}
	return err
}

func (c *createdObjects) Update(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	c.take(address.Name)
	return c.Objects.Update(ctx, address)
}

func (c *createdObjects) Delete(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	c.take(address.Name)
	return c.Objects.Delete(ctx, address)
}

// take forgets and returns the object, or returns nil.
func (c *createdObjects) take(name string) *v2alpha1.CiliumNetworkDriverAddress {
	c.mu.Lock()
	defer c.mu.Unlock()
	object := c.byName[name]
	delete(c.byName, name)
	return object
}
