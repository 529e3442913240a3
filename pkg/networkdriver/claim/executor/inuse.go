// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Use describes whether a claim's devices are in use.
type Use int

const (
	// Unused means that no device is in a running sandbox.
	Unused Use = iota
	// UsedByHolder means that a device is in the sandbox of a pod that the claim is reserved for.
	UsedByHolder
	// UsedByDeletedPod means that a device is in a running sandbox, but the claim is no longer reserved for any pod.
	// The pod was force-deleted, and one of its containers may be about to start.
	UsedByDeletedPod
)

// Use reports whether one of the claim's devices is in a running sandbox.
func (c *Claim) Use(ctx context.Context, sandboxes []types.Sandbox) (Use, error) {
	for _, row := range c.Rows() {
		i := slices.IndexFunc(sandboxes, func(s types.Sandbox) bool { return attachedTo(row, s.ID) })
		if i < 0 || row.State.Releasing() || !c.exec.Alive(sandboxes[i]) {
			continue
		}
		switch held, err := c.exec.deps.Claims.IsHeld(ctx, row); {
		case err != nil:
			return Unused, fmt.Errorf("device %s is in the running pod %s: read its claim: %w", row.DeviceName, row.Pod(), err)
		case held:
			return UsedByHolder, nil
		default:
			return UsedByDeletedPod, nil
		}
	}
	return Unused, nil
}

// MayLeave returns an error if one of the claim's devices must stay in its sandbox. It does not rely on the recorded
// attachments, which are missing after a restart.
func (c *Claim) MayLeave(ctx context.Context, sandboxesOf SandboxesOf) error {
	for _, row := range c.Rows() {
		if err := c.exec.mayLeave(ctx, row, sandboxesOf); err != nil {
			return fmt.Errorf("device %s of pod %s: %w", row.DeviceName, row.Pod(), err)
		}
	}
	return nil
}

// mayFree returns an error if the device or its addresses may be in a running sandbox. Any member keeps a bond's addresses
// in use, and [Claim.clearInterface] cannot remove them from a bond whose place is unknown after a restart.
func (c *Claim) mayFree(ctx context.Context, row *tables.DRAAllocation, sandboxesOf SandboxesOf) error {
	if i := podinterface.Containing(row, c.Rows()); i.ID() == row.DeviceName && i.Link() == nil {
		for _, member := range i.Members[1:] {
			if err := c.exec.mayLeave(ctx, member, sandboxesOf); err != nil {
				return fmt.Errorf("its bond still has device %s: %w", member.DeviceName, err)
			}
		}
	}
	return c.exec.mayLeave(ctx, row, sandboxesOf)
}

// mayLeave returns an error if the device is in a running sandbox. After a restart, the sandbox of a device without a
// link is unknown, so such a device stays for as long as its pod has any sandbox.
func (e *Executor) mayLeave(ctx context.Context, row *tables.DRAAllocation, sandboxesOf SandboxesOf) error {
	linkless := row.PreparedDevice.Link().IsZero()
	sandboxes, err := sandboxesOf(row.PodUID)
	if err != nil {
		if linkless {
			return err
		}
		seen, failure := e.deps.Links.Locate(ctx, "", row.PreparedDevice)
		if failure == nil && seen.Place != links.Elsewhere {
			return nil
		}
		return errors.Join(err, failure)
	}
	for _, s := range sandboxes {
		if !e.Alive(s) {
			continue
		}
		if linkless {
			return errors.New("a process in the pod's sandbox, which still runs, may have it open; it is released when the sandbox stops")
		}
		seen, err := e.deps.Links.Locate(ctx, s.NetNS, row.PreparedDevice)
		if err != nil {
			return fmt.Errorf("check whether it is in the pod's sandbox, which still runs: %w", err)
		}
		if seen.Place == links.InPod {
			return errors.New("it is in the pod's sandbox, which still runs, and is released when the sandbox stops")
		}
	}
	return nil
}
