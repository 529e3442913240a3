// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// acquireTimeout is longer than the 30 seconds for which a switch port with spanning tree forwards nothing, and
	// shorter than the timeout of the attach.
	acquireTimeout = 35 * time.Second
	// renewTimeout bounds one attempt to renew a lease.
	renewTimeout = 5 * time.Second
	// minRetry is the shortest pause between two attempts.
	minRetry = 2 * time.Second
	// declinePause is how long a client waits after it has declined a lease (RFC 2131, 3.1).
	declinePause = 10 * time.Second
)

// Servers are the DHCP servers that a row's attachment reaches. [Client] implements it.
type Servers interface {
	// Acquire obtains a lease. It tries until the context ends, and then returns the reason why it got no lease.
	Acquire(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error)
	// Renew extends the row's lease and retries in the same way as Acquire. If the error wraps [ErrRefused], the lease
	// has ended.
	Renew(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error)
	// Release returns the row's lease to its server.
	Release(ctx context.Context, row *tables.DRAAllocation) error
	// AwaitCarrier waits a few seconds at most until a link that was just brought up can send.
	AwaitCarrier(ctx context.Context, a *types.Attachment) error
	// Decline tells the server that another host has the address of the row's lease.
	Decline(ctx context.Context, row *tables.DRAAllocation) error
}

// Step is the executor's address step that obtains a lease before the pod's containers start. It also gets the
// lease's successors.
type Step struct{ Servers }

// Applies reports whether the device needs a lease.
func (Step) Applies(row *tables.DRAAllocation) bool { return row.Config.UsesDHCP() }

// Run obtains a lease. It ignores any lease that the row has from an earlier attach, because that lease may have been
// released.
func (s Step) Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	lease, err := acquire(ctx, s.Servers, row)
	if err != nil {
		return fmt.Errorf("network %s: get a lease for interface %s: %w",
			row.Config.Network, row.Attachment.IfName, err)
	}
	lease.IsUnused = row.Attachment.SandboxID == ""
	return save(row.Config.WithLease(lease).Joined)
}

// ValidUntil returns when the row's lease must be renewed.
func (Step) ValidUntil(row *tables.DRAAllocation) time.Time { return row.Config.Lease().Renew }

// Abandon returns the row's lease, if any, to its server.
func (s Step) Abandon(ctx context.Context, row *tables.DRAAllocation) (*types.Network, error) {
	without := row.Config.WithLease(nil).Joined
	if row.Config.Lease() == nil || !row.Config.OwnsLease() {
		return without, nil
	}
	return without, s.Release(ctx, row)
}

// Adopt fits a lease from another network namespace to the row's interface, whose index decides the routes' metric.
func (Step) Adopt(_ context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	lease := *row.Config.Lease()
	lease.IsUnused = false
	lease.Routes = slices.Clone(lease.Routes)
	for i, route := range lease.Routes {
		if !route.Preferred {
			lease.Routes[i].Metric = firstMetric + row.Attachment.IfIndex
		}
	}
	if !row.Config.Lease().IsUnused && lease.SameAddressing(row.Config.Lease()) {
		return nil
	}
	return save(row.Config.WithLease(&lease).Joined)
}

// Replace declines the row's lease, whose address another host has, and obtains another.
func (s Step) Replace(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	if err := save(row.Config.WithLease(nil).Joined); err != nil {
		return err
	}
	if err := s.Decline(ctx, row); err != nil {
		return fmt.Errorf("decline the lease: %w", err)
	}
	if !concurrency.Sleep(ctx, declinePause) {
		return context.Cause(ctx)
	}
	return s.Run(ctx, row, save)
}

func acquire(ctx context.Context, servers Servers, row *tables.DRAAllocation) (*types.Lease, error) {
	// The forward delay of the node's own bridge does not count against the server. Acquire reports other problems.
	for errors.Is(servers.AwaitCarrier(ctx, row.Attachment), packet.ErrSpanningTree) {
		if ctx.Err() != nil {
			return nil, packet.ErrSpanningTree
		}
	}
	ctx, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	return servers.Acquire(ctx, row)
}

// Successor makes one attempt to get what replaces the row's lease: the renewed lease, no lease once the lease has
// expired or is refused, or a new lease after that.
func (s Step) Successor(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	held := row.Config.Lease()
	now := time.Now()
	switch {
	case held == nil:
		return acquire(ctx, s.Servers, row)
	case !now.Before(held.Expires):
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(NextAttempt(held, now).Sub(now), renewTimeout))
	defer cancel()
	lease, err := s.Renew(ctx, row)
	if err != nil && !errors.Is(err, ErrRefused) {
		return nil, fmt.Errorf("renew the lease of %s, which expires at %s: %w",
			held.Address, held.Expires.Format(time.RFC3339), err)
	}
	return lease, nil
}

// NextAttempt returns when to ask for the lease's successor. last is when the previous attempt began, or zero. A retry
// follows after half of the time until the lease's next phase (RFC 2131, 4.4.5).
func NextAttempt(lease *types.Lease, last time.Time) time.Time {
	if last.IsZero() {
		return lease.Renew
	}
	for _, phase := range []time.Time{lease.Rebind, lease.Expires} {
		if left := phase.Sub(last); left > 0 {
			return last.Add(min(max(left/2, minRetry), left))
		}
	}
	return last.Add(minRetry) // the expired address could not be removed
}
