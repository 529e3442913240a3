// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// returnTime is the part of a caller's time that is kept for returning the devices and for the answer.
const returnTime = 5 * time.Second

// AwaitServers returns an error unless a DHCP server answers each device of a prepared claim that will need a lease.
// The claim stays prepared either way.
//
// Kubelet creates no sandbox until Prepare has succeeded, so a pod that waits here costs the runtime nothing. In a
// sandbox, each retry of a container costs a snapshot, and before containerd 2.3.2 a container in the gate hook blocks
// the node's statistics. The devices only ask for an offer, so no lease has to be stored or released.
func (e *Executor) AwaitServers(ctx context.Context, claim kubetypes.UID, sandboxesOf SandboxesOf) error {
	rows := e.rowsOf(claim, nil)
	if !slices.ContainsFunc(rows, e.asksBeforeSandbox) {
		return nil
	}
	limit := MoveTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)-returnTime)
	}
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, limit)
	defer cancel()
	// As during an attach, the drift scan and the runtime's hooks must not wait for the claim's lock.
	return e.attempts.run(ctx, podOf(rows[0]), func(ctx context.Context) error {
		held, err := e.Lock(ctx, claim)
		if err != nil {
			return err
		}
		defer held.Unlock()
		var moves []*move
		for _, row := range held.Rows() {
			if e.asksBeforeSandbox(row) && !e.mayHaveSandbox(row.PodUID, sandboxesOf) {
				moves = append(moves, begin(row))
			}
		}
		concurrently(moves, func(m *move) { m.err = e.awaitServer(ctx, m) })
		e.discardOrphans(ctx, e.commit(moves), types.Sandbox{})
		return firstError(moves)
	})
}

// asksBeforeSandbox reports whether the device needs a lease, and can be moved twice more without harm. A physical NIC
// would lose its link, and a bond its LACP partner.
func (e *Executor) asksBeforeSandbox(row *tables.DRAAllocation) bool {
	return row.Config.UsesDHCP() && e.waitsForNetwork(row) && row.Attachment == nil && !row.Releasing &&
		row.Config.Bond == nil && !devicekind.Of(row.Manager).OwnsPort
}

func (e *Executor) mayHaveSandbox(pod kubetypes.UID, sandboxesOf SandboxesOf) bool {
	sandboxes, err := sandboxesOf(pod)
	return err != nil || slices.ContainsFunc(sandboxes, e.Alive)
}

// awaitServer leaves a device that cannot be moved to the attach, which reports the cause.
func (e *Executor) awaitServer(ctx context.Context, m *move) error {
	var unanswered error
	err := e.outsidePod(ctx, m, func() { unanswered = e.deps.Leases.FindServer(ctx, m.now) })
	if err != nil {
		e.log.Info("Cannot look for a DHCP server before the pod has a sandbox",
			"device", m.row.DeviceName, "pod", m.row.Pod(), "error", err)
	}
	if unanswered != nil {
		unanswered = addressStepError{fmt.Errorf("network %s: %w", m.row.Config.Network, unanswered)}
	}
	return cmp.Or(m.err, unanswered)
}

// outsidePod calls use while a device from the host is in a temporary network namespace, because the host must not
// receive the frames of a tenant's VLAN. It returns an error if the device did not get there, and sets m.err if the
// device did not return. The kernel then returns it when it deletes the namespace.
func (e *Executor) outsidePod(ctx context.Context, m *move, use func()) error {
	return e.deps.Interfaces.InTemporaryNetNS(func(netns string) (err error) {
		e.verifyBeforeMove(ctx, []*move{m})
		if m.err == nil {
			e.moveIn(ctx, m, types.Sandbox{NetNS: netns})
		}
		if err, m.err = m.err, nil; err != nil {
			return err
		}
		use()
		ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		e.leaveVLAN(ctx, netns, m.now)
		if m.err = e.moveOut(ctx, m, netns); m.err != nil {
			m.now.Attachment, m.now.Progress = nil, tables.Progress{}
		}
		return nil
	})
}
