// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Use is what a claim's devices are used for.
type Use int

const (
	// Unused: no device is in a sandbox that runs.
	Unused Use = iota
	// UsedByHolder: a device is in the sandbox of a pod that the claim is reserved for.
	UsedByHolder
	// UsedByGone: a device is in a sandbox that runs, and the claim is no pod's any more. Its pod was deleted by force; a container of it
	// may be about to start.
	UsedByDeletedPod
)

// Use says whether a device of the claim is in one of the sandboxes, which still runs.
func (c *Claim) Use(ctx context.Context, sandboxes []Sandbox) (Use, error) {
	for _, row := range c.Rows() {
		i := slices.IndexFunc(sandboxes, func(s Sandbox) bool { return attachedTo(row, s.ID) })
		if i < 0 || row.Releasing || !c.exec.Alive(sandboxes[i]) {
			continue
		}
		switch held, err := c.exec.deps.Claims.IsHeld(ctx, row); {
		case err != nil:
			return Unused, fmt.Errorf("read the claim, whose device %s is in pod %s, which runs: %w", row.DeviceName, row.Pod(), err)
		case held:
			return UsedByHolder, nil
		default:
			return UsedByDeletedPod, nil
		}
	}
	return Unused, nil
}

// MayLeave returns why a device of the claim has to stay where it is, whatever its row says: after a restart rows do not know their sandboxes.
// sandboxesOf is as for [Room.Run].
func (c *Claim) MayLeave(ctx context.Context, sandboxesOf SandboxesOf) error {
	for _, row := range c.Rows() {
		if err := c.exec.mayLeave(ctx, row, sandboxesOf); err != nil {
			return fmt.Errorf("device %s of pod %s: %w", row.DeviceName, row.Pod(), err)
		}
	}
	return nil
}

// mayLeave returns why the row's device has to stay where it is: in a sandbox that runs. Of a device without a link nothing tells which
// sandbox had it before the agent was started again, so that it stays for as long as its pod has one.
func (e *Executor) mayLeave(ctx context.Context, row *tables.DRAAllocation, sandboxesOf SandboxesOf) error {
	linkless := row.PreparedDevice.Link().IsZero()
	sandboxes, err := sandboxesOf(row.PodUID)
	if err != nil {
		if linkless {
			return err
		}
		seen, failure := e.deps.Links.Locate(ctx, "", row.PreparedDevice)
		if failure == nil && seen.Place != podnet.Elsewhere {
			return nil
		}
		return errors.Join(err, failure)
	}
	for _, s := range sandboxes {
		if !e.Alive(s) {
			continue
		}
		if linkless {
			return errors.New("a program in the pod's sandbox, which still runs, may have it: it is freed when that has ended")
		}
		seen, err := e.deps.Links.Locate(ctx, s.NetNS, row.PreparedDevice)
		if err != nil {
			return fmt.Errorf("look whether it is in the pod's sandbox, which still runs: %w", err)
		}
		if seen.Place == podnet.InPod {
			return errors.New("it is in the pod's sandbox, which still runs, and is freed when that has ended")
		}
	}
	return nil
}
