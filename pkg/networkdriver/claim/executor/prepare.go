// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Rows returns the claim's rows in the order of their keys.
func (c *Claim) Rows() []*tables.DRAAllocation {
	return statedb.Collect(c.exec.table.List(c.exec.db.ReadTxn(), tables.AllocationsByClaim(c.uid)))
}

// Prepare follows the plan: it sets the devices up, records them in the claim's status and then adds their rows. After
// a failure, it releases the devices that this call has set up.
func (c *Claim) Prepare(ctx context.Context, plan tables.Plan) error {
	err := c.releaseStale(ctx, plan.Stale)
	if err == nil {
		err = c.setUp(ctx, plan)
	}
	if err != nil && len(plan.Stale) > 0 {
		c.exec.deps.Status.Withdraw(plan.Claim) // the status must not list the released devices
	}
	return err
}

// releaseStale releases the devices that an earlier pod had through this claim.
func (c *Claim) releaseStale(ctx context.Context, stale []*tables.DRAAllocation) error {
	for _, row := range stale {
		c.exec.MarkNeedsReprepare(row.ClaimRef())
		if err := c.free(ctx, row); err != nil {
			return problem.InStage("give-back",
				fmt.Errorf("release the devices that pod %s (uid %s) had from this claim: %w", row.Pod(), row.PodUID, err))
		}
	}
	return nil
}

func (c *Claim) setUp(ctx context.Context, plan tables.Plan) error {
	var rows []*tables.DRAAllocation
	for _, row := range plan.Keep {
		kept := row.With(func(r *tables.DRAAllocation) { r.Advance(tables.CancelRelease) })
		if row.State.Releasing() {
			if err := c.exec.deps.Journal.Save(kept, true); err != nil {
				return problem.InStage("journal", err)
			}
		}
		rows = append(rows, kept)
	}
	done, err := c.exec.setUpAll(ctx, plan.SetUp)
	if err != nil {
		return c.rollBack(ctx, plan.Claim, done, err)
	}
	rows = append(rows, done...)
	crashpoint.Here(crashpoint.StatusBefore)
	err = c.exec.deps.Status.Apply(ctx, plan.Claim, rows)
	crashpoint.Here(crashpoint.StatusAfter)
	if err != nil {
		err = problem.InStage("status", fmt.Errorf("record the devices in the claim's status: %w", err))
	} else {
		changes := make([]change, len(rows))
		for i, row := range rows {
			changes[i] = put(row)
		}
		crashpoint.Here(crashpoint.RowBefore)
		err = c.exec.update(changes...)
		crashpoint.Here(crashpoint.RowAfter)
	}
	if err != nil {
		// The API server may have stored the status even though the request failed.
		defer c.exec.deps.Status.Withdraw(plan.Claim)
		return c.rollBack(ctx, plan.Claim, done, err)
	}
	for _, row := range done {
		c.exec.log.Info("Device prepared", "device", row.DeviceName, "claim", plan.Claim, "pod", row.Pod(),
			"podIfName", row.Config.PodIfName, "vlan", row.Config.VLAN())
	}
	return nil
}

// rollBack releases the devices that this call has set up, in reverse order, and returns the error for kubelet. A
// device that cannot be released gets a Releasing row, which keeps other claims from taking the device until a retry
// succeeds.
func (c *Claim) rollBack(ctx context.Context, claim tables.ClaimRef, done []*tables.DRAAllocation, cause error) error {
	var changes []change
	withdraw := false
	for _, row := range slices.Backward(done) {
		if err := c.exec.rollBackSetUp(ctx, row); err != nil {
			c.exec.log.Error("Cannot release a device after its claim failed to prepare; retrying in the background",
				"device", row.DeviceName, "claim", claim, "pod", row.Pod(), "error", err)
			changes = append(changes, change{row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
				if present == nil || present.IndexBeforeRebind == 0 {
					present = row
				}
				return present.With(func(r *tables.DRAAllocation) {
					setError(r, fmt.Errorf("roll back a failed prepare: %w", err))
					r.Advance(tables.BeginRelease)
				})
			}})
			cause = fmt.Errorf("%w; releasing device %s failed too: %w", cause, row.DeviceName, err)
			continue
		}
		changes = append(changes, change{row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
			withdraw = withdraw || present != nil
			return nil
		}})
	}
	if err := c.exec.update(changes...); err != nil {
		cause = fmt.Errorf("%w; and %w", cause, err)
	}
	if withdraw {
		c.exec.deps.Status.Withdraw(claim)
	}
	return cause
}

// setUpAll sets the devices up side by side. It returns the first error, and the devices that then need a release.
func (e *Executor) setUpAll(ctx context.Context, rows []*tables.DRAAllocation) ([]*tables.DRAAllocation, error) {
	done := make([]*tables.DRAAllocation, len(rows))
	errs := make([]error, len(rows))
	concurrently(rows, func(row *tables.DRAAllocation) {
		i := slices.Index(rows, row)
		err := e.deps.RDMAFiles.Check(row)
		if err == nil {
			done[i], err = e.setUp(ctx, row)
		}
		if err == nil { // A driver rebind gives the RDMA device the lowest free numbers.
			err = e.deps.RDMAFiles.Check(done[i])
		}
		if err == nil {
			err = e.prepareRules(ctx, done[i])
		}
		if err != nil {
			errs[i] = fmt.Errorf("request %q: set up device %s: %w", row.Request, row.DeviceName, err)
		}
	})
	done = slices.DeleteFunc(done, func(row *tables.DRAAllocation) bool { return row == nil })
	for _, err := range errs {
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// setUp writes the device's original state to the journal, allocates its addresses and sets it up. After a failure it
// returns the row if the caller has to release the device, and nil if nothing is left behind.
func (e *Executor) setUp(ctx context.Context, row *tables.DRAAllocation) (*tables.DRAAllocation, error) {
	config := e.configForSnapshot(ctx, row)
	found, err := e.deps.Devices.Remember(ctx, row.PreparedDevice, config)
	if err != nil {
		return nil, problem.InStage("setup", err)
	}
	row = row.With(func(r *tables.DRAAllocation) {
		r.PreparedDevice = found
		r.Advance(tables.ChangeLink)
		// Admission used the last scan, which may still show the userspace driver of the device's previous claim.
		r.Config.Userspace = r.Config.Userspace && (r.Config.Driver != "" || found.Link().IsZero())
	})
	// A device that is already prepared keeps a committed entry throughout: its pod may still get it if this attempt
	// fails, and the next agent would release a device whose entry is not committed.
	existing := e.existing(row)
	committed := existing != nil && !existing.State.Releasing()
	saved := false
	var saveErr error
	checkpoint := func(row *tables.DRAAllocation) error {
		saveErr = e.deps.Journal.Save(row, committed)
		saved = saved || saveErr == nil
		return saveErr
	}
	taken, err := e.deps.Addresses.Allocate(ctx, row, checkpoint)
	if err == nil && !saved { // an address would have written the entry
		err = checkpoint(row)
	}
	if saveErr != nil && !saved {
		return nil, problem.InStage("journal", saveErr)
	}
	if errors.Is(err, ipam.ErrUnavailable) {
		e.deps.Events.Warn(podOf(row), types.ReasonWaitsForAddress, problem.Report(err).Error())
	}
	err = problem.InStage("addresses", err)
	var prepared types.Device
	if err == nil {
		row = e.withGuestRemarks(taken)
		row = e.withRemark(row, claimdevices.ReasonNoHostAddress, nothingToKeep(row))
		crashpoint.Here(crashpoint.SetupBefore)
		prepared, err = e.deps.Devices.Setup(ctx, row.PreparedDevice, row.Config)
		err = problem.InStage("setup", err)
		crashpoint.Here(crashpoint.SetupAfter)
	}
	if err != nil {
		switch {
		case committed:
			return nil, errors.Join(err, checkpoint(existing))
		case existing != nil:
		case device.IsNotUndone(err):
			return row, err
		case row.Config.Driver != "", row.Config.RDMA, row.Config.MAC != "", config.KeepsMAC && config.MAC != "":
			return row, err // Setup may have unbound the driver, and only Free binds it again
		default:
			e.deps.Addresses.Release(context.WithoutCancel(ctx), row)
			if failure := e.deps.Journal.Remove(row); failure != nil {
				return row, errors.Join(err, failure) // the release removes the entry
			}
		}
		return nil, err
	}
	row = row.With(func(r *tables.DRAAllocation) { r.PreparedDevice = prepared })
	if err := e.deps.Journal.Save(row, true); err != nil {
		return row, problem.InStage("journal", err)
	}
	if row.Config.IsTuned() { // only now does the journal have the settings of a recreated VF
		return e.tune(row)
	}
	return row, nil
}

func (e *Executor) tune(row *tables.DRAAllocation) (*tables.DRAAllocation, error) {
	deviations, err := e.deps.Tune(row)
	if err != nil || len(deviations) == 0 {
		return row, problem.InStage("setup", err)
	}
	values := make([]string, len(deviations))
	for i, d := range deviations {
		values[i] = d.String()
	}
	row = e.withRemark(row, claimdevices.ReasonTuningAdjusted, problem.Sprintf(
		"network %s: the card of %s has rounded or ignored a value: %s",
		row.Config.Network, row.Describe(), strings.Join(values, ", ")).
		Fix("if the value in effect does not suit the pod, choose another value or card"))
	return row, problem.InStage("journal", e.deps.Journal.Save(row, true))
}

// nothingToKeep describes a NIC that is to keep its addresses but has none, or returns "".
func nothingToKeep(row *tables.DRAAllocation) string {
	if !row.Config.KeepAddresses ||
		slices.ContainsFunc(device.InfoOf(row.PreparedDevice).Addressing.Addresses, nic.Address.ForPod) {
		return ""
	}
	return problem.Sprintf("keepAddresses: %s had no address on the node, so it has none in the pod", row.Describe()).
		Fix("delete the pod, and create it again once the NIC has its address on the node")
}

// setUpAgain repeats the setup of a prepared device, which may create a new link. It saves the new state in the journal
// before it updates m.now. In the opposite order, a failed write would not be retried, and a restarted agent could not
// find the link.
func (e *Executor) setUpAgain(ctx context.Context, m *move) error {
	m.now.Advance(tables.ChangeLink)
	dev, err := e.deps.Devices.Setup(ctx, m.now.PreparedDevice, m.now.Config)
	if err != nil {
		return err
	}
	now := m.now.With(func(r *tables.DRAAllocation) { r.PreparedDevice = dev })
	m.setUpAgain = true
	if err := e.deps.Journal.Save(now, true); err != nil {
		return err
	}
	m.now = now
	return nil
}

// existing returns the table's version of the row, or nil if the table does not have it.
func (e *Executor) existing(row *tables.DRAAllocation) *tables.DRAAllocation {
	for _, present := range e.RowsOfPod(row.PodUID) {
		if present.ClaimUID == row.ClaimUID && present.Pool == row.Pool && present.DeviceName == row.DeviceName {
			return present
		}
	}
	return nil
}

// Restore adds the row of a device that a previous run of the agent prepared. If the row already exists, Restore only
// records whether the device must be released.
func (c *Claim) Restore(row *tables.DRAAllocation) error {
	return c.exec.update(change{row, func(present *tables.DRAAllocation) *tables.DRAAllocation {
		if present == nil {
			return row
		}
		if row.State.Releasing() {
			return present.With(beginRelease)
		}
		return present
	}})
}

// Drop removes the row of a device that belongs to another claim, closes this claim's gate and releases the row's
// addresses. It does not change the device.
func (c *Claim) Drop(ctx context.Context, row *tables.DRAAllocation) error {
	c.exec.deps.Gate.CloseGate(row.ClaimUID)
	err := c.exec.update(remove(row))
	if err == nil {
		c.exec.deps.Addresses.Release(ctx, row)
	}
	return err
}
