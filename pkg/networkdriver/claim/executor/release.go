// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// releaseTimeout bounds one background attempt to release a claim's devices.
	releaseTimeout = 30 * time.Second
	// claimCheckTimeout bounds the check whether a claim is orphaned, and the release that follows.
	claimCheckTimeout = 10 * time.Second
)

// SandboxesOf returns the sandboxes of a pod, or an error until the container runtime has listed them.
type SandboxesOf = func(pod kubetypes.UID) ([]types.Sandbox, error)

// Release releases every device of the claim. It does not wait for the claim's status to be updated. A device that
// cannot be released keeps its row, which records the error, and the call can be repeated.
func (c *Claim) Release(ctx context.Context) error {
	c.exec.deps.Addresses.ReleaseRetained(c.uid)
	rows := c.Rows()
	if len(rows) == 0 {
		return nil
	}
	var errs []error
	for _, row := range rows {
		errs = append(errs, c.free(ctx, row))
	}
	// A record that outlives the agent does no harm, because the journal no longer has the device.
	c.exec.deps.Status.Withdraw(rows[0].ClaimRef())
	return errors.Join(errs...)
}

// free returns the device's link to the host network namespace, releases the device and deletes the row. On failure,
// the row records the error and the device stays out of its pod. If another claim also has a row for the device, free
// leaves the device unchanged for that claim.
func (c *Claim) free(ctx context.Context, row *tables.DRAAllocation) error {
	for other := range c.exec.table.List(c.exec.db.ReadTxn(), tables.AllocationsByDevice(row.DeviceName)) {
		if other.ClaimUID != row.ClaimUID {
			c.exec.log.Warn("Device is not released, because another claim also holds it", "device", row.DeviceName,
				"claim", row.Claim(), "pod", row.Pod(), "otherClaim", other.Claim(), "otherPod", other.Pod())
			if err := c.exec.deps.Journal.Save(other, !other.State.Releasing()); err != nil {
				return err
			}
			return c.Drop(ctx, row)
		}
	}
	c.exec.releaseUnusedLease(ctx, row)
	row, err := c.exec.edit(row, beginRelease)
	if row == nil || err != nil {
		return err
	}
	c.exec.uncommit(row)
	c.exec.deps.Gate.CloseGate(row.ClaimUID)
	if err := c.clearInterface(ctx, row); err != nil {
		return c.fail(row, problem.InStage("detach", fmt.Errorf("remove the addresses of device %s's bond: %w", row.DeviceName, err)))
	}
	if !row.State.Returned() && !hasNoLinkYet(row) {
		netns := ""
		if row.Attachment != nil {
			netns = row.Attachment.NetNS
		}
		if err := c.exec.returnLink(ctx, netns, row); err != nil {
			return c.fail(row, problem.InStage("detach",
				fmt.Errorf("bring device %s back from pod %s: %w", row.DeviceName, row.Pod(), err)))
		}
	}
	row, err = c.exec.edit(row, func(r *tables.DRAAllocation) { r.Attachment = nil })
	if row == nil || err != nil {
		return err
	}
	if err := c.exec.freeAndForget(ctx, row); err != nil {
		return c.fail(row, problem.InStage("free", fmt.Errorf("free device %s: %w", row.DeviceName, err)))
	}
	c.exec.log.Info("Device freed", "device", row.DeviceName, "claim", row.Claim(), "pod", row.Pod(),
		"network", row.Config.Network, "ips", configuredIPs(row))
	return c.exec.update(remove(row))
}

// clearInterface runs before the release of the row that stores an interface. It releases the lease. It also takes the
// allocated addresses from a bond that is still in its pod, because other members would keep them in use.
func (c *Claim) clearInterface(ctx context.Context, row *tables.DRAAllocation) error {
	i, found := podinterface.Find(row.DeviceName, c.Rows())
	if !found || i.ID() != row.DeviceName || i.Link() == nil {
		return nil
	}
	c.exec.logUnreleased(i, c.exec.releaseLease(ctx, i))
	if !i.IsBond() || c.exec.deps.Links.CheckNetNS(i.Link().NetNS) != nil {
		return nil
	}
	if err := c.exec.removeFormerAddresses(i.Link(), i.Config(), withoutAddresses(i.Config())); !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}

// fail records the failure in the row and returns it.
func (c *Claim) fail(row *tables.DRAAllocation, failure error) error {
	_, err := c.exec.edit(row, func(r *tables.DRAAllocation) { setError(r, failure) })
	return errors.Join(failure, err)
}

// beginRelease marks a row as being released. Errors from the pod no longer apply, and the next claim must not see
// them.
func beginRelease(row *tables.DRAAllocation) {
	if !row.State.Releasing() {
		row.Advance(tables.BeginRelease)
		setError(row, nil)
	}
}

// rollBackSetUp releases a device that was just set up. It ignores the end of the context, which may be the failure
// that is being rolled back.
func (e *Executor) rollBackSetUp(ctx context.Context, row *tables.DRAAllocation) error {
	ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if _, err := e.edit(row, beginRelease); err != nil {
		return err
	}
	e.uncommit(row)
	if goesDownAtSetup(row.PreparedDevice) {
		if err := e.returnLink(ctx, "", row); err != nil {
			return err
		}
	}
	return e.freeAndForget(ctx, row)
}

// uncommit marks the journal entry so that the next run restores the device if the agent exits first. A journal write
// failure does not prevent the release.
func (e *Executor) uncommit(row *tables.DRAAllocation) {
	if err := e.deps.Journal.Save(row, false); err != nil {
		e.log.Warn("Cannot record a device's release in the journal; after an agent restart, the device may stay prepared",
			"device", row.DeviceName, "claim", row.Claim(), "error", err)
	}
}

// beginRebind records in the table and the journal that the device's driver is about to be rebound, so that the rebind
// completes exactly once.
func (e *Executor) beginRebind(row *tables.DRAAllocation, why string) error {
	if err := e.deps.Journal.Save(row, false); err != nil {
		return problem.InStage("journal", err) // a crash would leave the device without a driver
	}
	e.log.Info("Rebinding the driver of a device to recreate its interface", "device", row.DeviceName, "claim", row.Claim(), "pod", row.Pod(), "reason", why)
	_, err := e.edit(row, func(r *tables.DRAAllocation) {
		r.PreparedDevice = row.PreparedDevice
		r.IndexBeforeRebind = row.IndexBeforeRebind
		r.Advance(tables.BeginRelease)
		r.Advance(tables.ChangeLink)
	})
	return err
}

// freeAndForget releases a device whose link is on the host. It removes the journal entry last, so that the next run of
// the agent repeats an interrupted release.
func (e *Executor) freeAndForget(ctx context.Context, row *tables.DRAAllocation) (err error) {
	start := e.deps.Clock.Now()
	defer func() { e.metrics.observe("free", e.deps.Clock.Now().Sub(start), err) }()
	crashpoint.Here(crashpoint.FreeBefore)
	if e.existing(row) != nil { // without a row, no pod has had the device
		row, err = e.deps.Devices.Rebind(ctx, row, e.beginRebind)
		if err != nil {
			return problem.InStage("free", err)
		}
	}
	if err := e.deps.Devices.Free(ctx, row.PreparedDevice, e.configForRelease(row)); err != nil {
		return problem.InStage("free", err)
	}
	crashpoint.Here(crashpoint.FreeAfter)
	e.deps.Addresses.Release(ctx, row)
	err = problem.InStage("journal", e.deps.Journal.Remove(row))
	crashpoint.Here(crashpoint.Forgotten)
	return err
}

// configForRelease returns the row's configuration, and tells the device whether its ethtool settings need a restore. A
// CNI plugin may change them for any pod.
func (e *Executor) configForRelease(row *tables.DRAAllocation) types.DeviceConfig {
	config := row.Config
	config.KeepsSettings = row.IndexBeforeRebind == 0 && !config.AllocateOnly &&
		e.deps.WasUnprivileged(row.PodUID)
	return config
}

// RetryRelease makes one attempt to release the claim's Releasing devices. Kubelet does not always repeat a failed
// Unprepare, and never requests the release of devices that a previous run of the agent left behind. A device stays in
// a running sandbox (its pod was force-deleted) until that sandbox ends, because a container may be about to start
// there.
func (e *Executor) RetryRelease(ctx context.Context, uid kubetypes.UID, sandboxesOf SandboxesOf) error {
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	claim, err := e.Lock(ctx, uid)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	var errs []error
	for _, row := range claim.Rows() {
		if !row.State.Releasing() {
			continue
		}
		if err := claim.mayFree(ctx, row, sandboxesOf); err != nil {
			errs = append(errs, fmt.Errorf("claim %s: device %s of pod %s: %w", row.Claim(), row.DeviceName, row.Pod(), err))
			continue
		}
		e.MarkNeedsReprepare(row.ClaimRef())
		if err := claim.free(ctx, row); err != nil {
			errs = append(errs, fmt.Errorf("claim %s: %w", row.Claim(), err))
			continue
		}
		e.deps.Status.Withdraw(row.ClaimRef())
	}
	return errors.Join(errs...)
}

// ReleaseIfOrphaned releases the claim that the rows belong to if it is no longer reserved for any pod. Kubelet may have
// lost its checkpoint, and would then never unprepare the claim.
func (e *Executor) ReleaseIfOrphaned(ctx context.Context, rows []*tables.DRAAllocation) error {
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, claimCheckTimeout)
	defer cancel()
	for _, row := range rows {
		held, err := e.deps.Claims.IsHeld(ctx, row)
		if err != nil {
			return fmt.Errorf("read the claim: %w", err)
		}
		if held {
			return nil
		}
	}
	claim, err := e.Lock(ctx, rows[0].ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	if !slices.Equal(claim.Rows(), rows) {
		return nil // the claim has changed since the check
	}
	e.log.Warn("Releasing the devices of a claim that no pod uses any more, without a request from kubelet",
		"claim", rows[0].Claim(), "pod", rows[0].Pod())
	e.MarkNeedsReprepare(rows[0].ClaimRef())
	return claim.Release(ctx)
}

// ClaimsToReprepare returns the claims that kubelet may consider prepared although their devices were released.
func (e *Executor) ClaimsToReprepare() []tables.ClaimRef { return e.deps.Journal.ClaimsToReprepare() }

// ClearNeedsReprepare clears the marker of a claim that is prepared, unprepared or deleted. If the claim has no devices,
// it also removes the claim's metadata files.
func (e *Executor) ClearNeedsReprepare(claim kubetypes.UID) {
	marked := slices.DeleteFunc(e.deps.Journal.ClaimsToReprepare(), func(c tables.ClaimRef) bool { return c.UID != claim })
	err := e.deps.Journal.ClearNeedsReprepare(claim)
	if len(e.rowsOf(claim, nil)) == 0 {
		for _, c := range marked {
			e.deps.Metadata.Remove(c)
		}
	}
	if err != nil {
		e.log.Warn("Cannot clear the journal's marker that a claim needs to be prepared again", "claimUID", claim, "error", err)
	}
}

// MarkNeedsReprepare must be called before a claim that kubelet considers prepared loses devices. A journal write
// failure does not prevent the release.
func (e *Executor) MarkNeedsReprepare(claim tables.ClaimRef) {
	if err := e.deps.Journal.MarkNeedsReprepare(claim); err != nil {
		e.log.Warn("Cannot record in the journal that a claim needs to be prepared again; a new pod of the claim waits "+
			"until kubelet unprepares the claim or restarts", "claim", claim, "error", err)
	}
}
