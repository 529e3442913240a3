// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dhcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// acquireTimeout is longer than the 30 seconds for which a switch port with spanning tree forwards nothing, and
	// shorter than the timeout of the attach.
	acquireTimeout = 35 * time.Second
	// renewTimeout bounds one attempt to renew a lease.
	renewTimeout = 5 * time.Second
	// minRetry is the shortest pause between two attempts. maxRetry is the longest pause for a device without a lease.
	minRetry, maxRetry = 2 * time.Second, 30 * time.Second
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
	// Decline tells the server that another host has the address of the row's lease.
	Decline(ctx context.Context, row *tables.DRAAllocation) error
}

// Step is the executor's address step that obtains a lease before the pod's containers start.
type Step struct{ Servers Servers }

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
	return save(row.Config.WithLease(lease).Joined)
}

// Replace declines the row's lease, whose address another host has, and obtains another.
func (s Step) Replace(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	if err := save(row.Config.WithLease(nil).Joined); err != nil {
		return err
	}
	if err := s.Servers.Decline(ctx, row); err != nil {
		return fmt.Errorf("decline the lease: %w", err)
	}
	return s.Run(ctx, row, save)
}

func acquire(ctx context.Context, servers Servers, row *tables.DRAAllocation) (*types.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, acquireTimeout)
	defer cancel()
	return servers.Acquire(ctx, row)
}

// Devices are the prepared devices. The executor implements this interface and documents the methods.
type Devices interface {
	FollowInterfaces(ctx context.Context, wanted func(*tables.DRAAllocation) bool,
		work func(context.Context, *tables.DRAAllocation))
	SetLease(ctx context.Context, row *tables.DRAAllocation, lease *types.Lease) error
}

// Renewer renews the leases of attached devices, and replaces those that end. It holds no lock while it waits for a
// server.
type Renewer struct {
	Logger  *slog.Logger
	Servers Servers
	Devices Devices
}

// Run keeps the leases until the context ends.
func (r *Renewer) Run(ctx context.Context) error {
	r.Devices.FollowInterfaces(ctx, Step{}.Applies, r.replace)
	return nil
}

// replace stores the successor of the row's lease: the renewed lease, or no lease once the lease has ended, or a new
// lease after that.
func (r *Renewer) replace(ctx context.Context, row *tables.DRAAllocation) {
	log := r.Logger.With("device", row.DeviceName, "pod", row.Pod(), "network", row.Config.Network)
	for delays, level := backoff.New(minRetry, maxRetry), slog.LevelWarn; ; level = slog.LevelDebug {
		var next *types.Lease
		var err error
		if row.Config.Lease() == nil {
			next, err = acquire(ctx, r.Servers, row)
		} else {
			next, err = r.renew(ctx, log, row)
		}
		if err == nil {
			err = r.Devices.SetLease(ctx, row, next)
		}
		if err == nil && row.Config.Lease() == nil {
			log.Info("Device has a DHCP lease again", "address", next.Address, "server", next.Server)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		log.Log(ctx, level, "Cannot give a device a DHCP lease; retrying", "error", err)
		if !pause.For(ctx, delays.Next()) {
			return
		}
	}
}

// renew returns the renewed lease, or nil once the lease has ended. It fails only if the context ends.
func (r *Renewer) renew(ctx context.Context, log *slog.Logger, row *tables.DRAAllocation) (*types.Lease, error) {
	held := row.Config.Lease()
	var failure error
	for due := held.Renew; pause.For(ctx, time.Until(due)); {
		left := time.Until(held.Expires)
		if left > 0 {
			due = nextAttempt(held, time.Now())
			attempt, cancel := context.WithTimeout(ctx, min(time.Until(due), renewTimeout))
			lease, err := r.Servers.Renew(attempt, row)
			cancel()
			if err == nil || ctx.Err() != nil {
				return lease, ctx.Err()
			}
			if failure == nil {
				log.Warn("Cannot renew a DHCP lease", "address", held.Address, "expires", held.Expires, "error", err)
			}
			failure = err
		}
		if left <= 0 || errors.Is(failure, ErrRefused) {
			log.Warn("DHCP lease has ended; the pod loses its address", "address", held.Address, "error", failure)
			return nil, nil
		}
	}
	return nil, ctx.Err()
}

// nextAttempt returns when to try again if a renewal fails: after half of the time until the lease's next phase
// (RFC 2131, 4.4.5).
func nextAttempt(lease *types.Lease, now time.Time) time.Time {
	left := lease.Rebind.Sub(now)
	if left <= 0 {
		left = lease.Expires.Sub(now)
	}
	return now.Add(min(max(left/2, minRetry), left))
}
