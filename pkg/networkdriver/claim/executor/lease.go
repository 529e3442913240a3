// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Leases talks to DHCP servers through a row's attachment.
type Leases interface {
	// Successor makes one attempt to get what replaces the row's lease: the renewed lease, no lease once the lease has
	// ended, or a new lease after that.
	Successor(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error)
	// Adopt is the [AddressStep.Run] of an interface that got its lease in another network namespace. It sends nothing.
	Adopt(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error
	// Release tells the server that the row's lease is no longer in use. It does not wait for an answer.
	Release(ctx context.Context, row *tables.DRAAllocation) error
	// AwaitCarrier waits a few seconds at most until a link that was just brought up can send.
	AwaitCarrier(ctx context.Context, a *types.Attachment) error
}

// MaintainLease makes one attempt to renew or replace the interface's lease. It holds no lock while it waits.
func (e *Executor) MaintainLease(ctx context.Context, i podinterface.Interface) error {
	lease, err := e.deps.Leases.Successor(ctx, i.Row())
	if errors.Is(err, types.ErrUnusableRenewal) {
		message := aboutLease(i, problem.Report(err).Error())
		ctx = context.WithoutCancel(ctx) // The attempt may have used all of its time.
		return errors.Join(err, e.Remark(ctx, i.Stored(), claimdevices.ReasonLeaseNotApplied, message))
	}
	if err != nil {
		return err
	}
	return e.setLease(ctx, i, lease)
}

func aboutLease(i podinterface.Interface, message string) string {
	return "network " + i.Config().Network + ": " + message
}

// forgetRenewal ends the remark on an unusable renewal, once its lease is replaced or gone.
func forgetRenewal(row *tables.DRAAllocation) {
	row.Remarks = row.Remarks.With(claimdevices.ReasonLeaseNotApplied, "")
}

func (e *Executor) setLease(ctx context.Context, seen podinterface.Interface, lease *types.Lease) error {
	return e.changeInterface(ctx, seen, func(i podinterface.Interface) podinterface.Interface {
		return i.WithConfig(i.Config().WithLease(lease))
	})
}

// recordLease writes a changed lease to the node's files, and announces a new address. The pod keeps its address even
// if the disk is full. The agent's next run would merely ask the server for the address earlier.
func (e *Executor) recordLease(i podinterface.Interface, former *types.Lease) {
	row := i.Stored()
	lease := i.Config().Lease()
	if lease == former {
		return
	}
	log := e.log.With("device", row.DeviceName, "pod", row.Pod(), "network", row.Config.Network)
	switch {
	case lease == nil:
		log.Warn("DHCP lease has ended; the pod loses its address", "address", former.Address, "expires", former.Expires)
	case former == nil:
		log.Info("Device has a DHCP lease again", "address", lease.Address, "server", lease.Server)
		e.deps.Links.Announce(i.Link(), i.Config())
	}
	err := e.deps.Journal.Save(row, !row.State.Releasing())
	if !lease.SameAddressing(former) {
		err = errors.Join(err, e.updateMetadata([]kubetypes.UID{row.ClaimUID}, nil))
	}
	if err != nil {
		log.Warn("Cannot record a DHCP lease on the node", "error", err)
	}
}

// releaseLeases releases the leases of the interfaces that the moves take out of their pod. It runs before any device
// leaves, because a bond needs its members to send. It returns the interfaces whose network namespace is gone.
func (e *Executor) releaseLeases(ctx context.Context, moves []*move) (unreachable []podinterface.Interface) {
	stays := func(member *tables.DRAAllocation) bool { return moveOf(member, moves) == nil }
	for _, i := range e.interfacesOf(moves) {
		if i.Config().Lease() == nil || slices.ContainsFunc(i.Present(), stays) {
			continue
		}
		if err := e.releaseLease(ctx, i); err != nil && mayRelease(i) && e.deps.Links.CheckNetNS(i.Link().NetNS) != nil {
			unreachable = append(unreachable, podinterface.Interface{Members: snapshots(i.Members)})
		} else {
			e.logUnreleased(i, err)
		}
		e.keep(i.WithConfig(i.Config().WithLease(nil)), moves)
	}
	return unreachable
}

// snapshots copies rows that moves are about to change.
func snapshots(rows []*tables.DRAAllocation) (copies []*tables.DRAAllocation) {
	for _, row := range rows {
		copies = append(copies, new(*row))
	}
	return copies
}

// releaseLease takes the leased address, if any, from the pod and then returns it to the server. The journal keeps the
// lease, which does no harm, because a later run of the agent asks a server before each attach.
func (e *Executor) releaseLease(ctx context.Context, i podinterface.Interface) error {
	lease := i.Config().Lease()
	if lease == nil || i.Link() == nil {
		return nil
	}
	if err := e.deps.Interfaces.RemoveAddress(i.Link(), lease.Address); err != nil || !mayRelease(i) {
		return err
	}
	return e.deps.Leases.Release(ctx, i.Row())
}

func mayRelease(i podinterface.Interface) bool { return i.Stored().Config.OwnsLease() }

// releaseWithoutPod releases the lease of an interface whose device has returned to the host. CRI-O deletes a pod's
// network namespace before it reports the stop.
func (e *Executor) releaseWithoutPod(ctx context.Context, i podinterface.Interface, m *move) error {
	if m.err != nil || m.row.State.Releasing() || i.IsBond() { // A bond exists only in its pod.
		return errors.New("the pod's network namespace is gone")
	}
	var unsent error
	err := e.outsidePod(ctx, m, func() {
		unsent = e.deps.Leases.AwaitCarrier(ctx, m.now.Attachment)
		if unsent == nil {
			unsent = e.deps.Leases.Release(ctx, i.Stored().With(func(r *tables.DRAAllocation) { r.Attachment = m.now.Attachment }))
		}
	})
	return errors.Join(err, unsent)
}

// releaseUnusedLease releases a confirmed lease whose pod has had no sandbox. The caller must hold the claim's lock.
func (e *Executor) releaseUnusedLease(ctx context.Context, row *tables.DRAAllocation) {
	i := podinterface.Interface{Members: []*tables.DRAAllocation{row}}
	if row.Config.Lease() == nil || !row.Config.Lease().IsUnused || !mayRelease(i) {
		return
	}
	m := e.forPod(begin(row))
	e.logUnreleased(i, e.releaseWithoutPod(ctx, i, m))
	m.now.Config = m.now.Config.WithLease(nil)
	m.now.Progress = tables.Progress{}
	e.commit([]*move{m})
}

func (e *Executor) logUnreleased(i podinterface.Interface, err error) {
	if err != nil {
		e.log.Info("Cannot release a DHCP lease; it will expire", "device", i.ID(), "pod", i.Stored().Pod(),
			"address", i.Config().Lease().Address, "error", err)
	}
}
