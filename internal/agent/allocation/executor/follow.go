// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// FollowInterfaces calls the function work for each wanted device whose network's addresses are on an interface in a
// pod. Each call gets its own goroutine. FollowInterfaces runs until the context ends. The Attachment of the row
// describes that interface. When the interface leaves its pod, the context of work ends. When the interface's lease
// changes, work starts again.
func (e *Executor) FollowInterfaces(ctx context.Context, wanted func(*tables.DRAAllocation) bool,
	work func(context.Context, *tables.DRAAllocation)) {
	var running sync.WaitGroup
	defer running.Wait()
	followed := map[*tables.DRAAllocation]context.CancelFunc{}
	for ctx.Err() == nil {
		rows, changed := e.inPods()
		rows = slices.DeleteFunc(rows, func(row *tables.DRAAllocation) bool { return !wanted(row) })
		for known, cancel := range followed {
			i := slices.IndexFunc(rows, func(r *tables.DRAAllocation) bool { return sameInterface(r, known) })
			if i >= 0 {
				rows = slices.Delete(rows, i, i+1)
			} else {
				cancel()
				delete(followed, known)
			}
		}
		for _, row := range rows {
			ctx, cancel := context.WithCancel(ctx)
			followed[row] = cancel
			running.Go(func() { work(ctx, row) })
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

var errDeviceChanged = errors.New("the device has left its pod or has other addresses by now")

// inPods returns the results of [withInterface], and a channel that is closed when they may have changed.
func (e *Executor) inPods() ([]*tables.DRAAllocation, <-chan struct{}) {
	rows, changed := e.Rows()
	var found []*tables.DRAAllocation
	for _, row := range rows {
		if row := withInterface(row, rows); row != nil {
			found = append(found, row)
		}
	}
	return found, changed
}

// withInterface returns the row with the attachment of the interface that has its network's addresses, or nil if there
// is none. A bond keeps its addresses while member 0 is missing, and the bond is then found through one of the other
// rows.
func withInterface(row *tables.DRAAllocation, others []*tables.DRAAllocation) *tables.DRAAllocation {
	inPod := func(a *types.Attachment) bool { return a != nil && !a.Moved && a.IfName != "" }
	bond := row.Config.BondName()
	switch {
	case row.Config.Joined == nil || row.Config.BondMember > 0:
		return nil
	case inPod(row.Attachment):
		return row
	case bond == "":
		return nil
	}
	for _, other := range others {
		if a := other.Attachment; other.ClaimUID == row.ClaimUID && other.Config.BondName() == bond && inPod(a) {
			return row.With(func(r *tables.DRAAllocation) {
				r.Attachment = &types.Attachment{SandboxID: a.SandboxID, NetNS: a.NetNS, IfName: bond}
			})
		}
	}
	return nil
}

// sameInterface reports whether two results of [withInterface] describe the same interface with the same lease.
func sameInterface(a, b *tables.DRAAllocation) bool {
	return a.ClaimUID == b.ClaimUID && a.DeviceName == b.DeviceName && a.Config.Joined == b.Config.Joined &&
		a.Attachment.SandboxID == b.Attachment.SandboxID && a.Attachment.IfIndex == b.Attachment.IfIndex
}

// changeInPod locks the claim of a followed row, changes a copy of the table's row, and stores the result.
// It fails if the row no longer describes the same interface.
func (e *Executor) changeInPod(ctx context.Context, seen *tables.DRAAllocation, change func(*move) error) error {
	claim, err := e.Lock(ctx, seen.ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	rows := claim.Rows()
	i := slices.IndexFunc(rows, func(row *tables.DRAAllocation) bool {
		row = withInterface(row, rows)
		return row != nil && sameInterface(row, seen)
	})
	if i < 0 {
		return errDeviceChanged
	}
	m := &move{row: rows[i], now: rows[i].With(func(*tables.DRAAllocation) {})}
	if err := change(m); err != nil {
		return err
	}
	return e.update(put(m.now))
}

// SetProbeResult records the result of duplicate address detection for a row from [Executor.FollowInterfaces].
func (e *Executor) SetProbeResult(ctx context.Context, seen *tables.DRAAllocation, result tables.ProbeResult) error {
	return e.changeInPod(ctx, seen, func(m *move) error {
		m.now.Probe = result
		return nil
	})
}
