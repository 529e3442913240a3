// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// errHostNetwork refuses a pod on the host network: attaching devices to such a pod would rename and move the node's
// own interfaces.
var errHostNetwork = problem.Refusal(
	problem.Errorf("the pod runs on the host network, where a device cannot be attached").
		Fix("remove hostNetwork or the claim from the pod"))

// RebindReason returns why the row's device needs a driver rebind after its pod, or "" if it needs none.
type RebindReason func(context.Context, *tables.DRAAllocation) string

// DriftChecker is the method of a [device.Manager] that compares prepared devices with the kernel.
type DriftChecker interface {
	Check(ctx context.Context, devices []types.Prepared) []error
}

// HostParams are the dependencies of a [Host].
type HostParams struct {
	*links.Mover
	*links.Announcer
	// Survey follows the changes in pods. The default is a new one.
	Survey *drift.Survey
	// Checkers are the device managers that can detect drift.
	Checkers     map[types.DeviceManagerType]DriftChecker
	RebindReason RebindReason
	// LeaveVLAN restores the VLAN of a VF after silence has succeeded. MayStack reports without an API call whether
	// the row's pod may have stacked links on its device. Both are nil, or neither.
	LeaveVLAN func(ctx context.Context, dev types.Device, config types.DeviceConfig, silence func() error) error
	MayStack  func(*tables.DRAAllocation) bool
	// Owners records which program on the node owns each NIC.
	Owners ownership.NICs
	// HostNetNS is the result of [HostNetNS].
	HostNetNS os.FileInfo
}

// Host implements [Links] and [Devices] on the real kernel.
type Host struct {
	HostParams
}

// NewHost returns a Host.
func NewHost(p HostParams) *Host {
	p.Survey = cmp.Or(p.Survey, &drift.Survey{})
	return &Host{HostParams: p}
}

// HostNetNS identifies the calling thread's network namespace as the host's. Call it at startup, because a thread may
// be in a pod's namespace later.
func HostNetNS() (os.FileInfo, error) {
	host, err := os.Stat("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("look up the host's network namespace: %w", err)
	}
	return host, nil
}

// CheckNetNS implements [Links].
func (h *Host) CheckNetNS(path string) error {
	if path == "" {
		return errHostNetwork
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("network namespace %s of the pod is gone", path)
	case err != nil:
		return fmt.Errorf("network namespace of the pod: %w", err)
	case os.SameFile(info, h.HostNetNS):
		return errHostNetwork
	}
	return nil
}

// HoldNetNS implements [Links].
func (h *Host) HoldNetNS(path string) (held string, release func()) {
	ns, err := netnamespace.Open(path)
	if err != nil {
		return path, func() {}
	}
	return ns.OwnPath(), ns.Close
}

// Validate implements [Devices].
func (h *Host) Validate(dev types.Device, config types.DeviceConfig) error {
	if config.AllocateOnly {
		return checkTakeable(dev)
	}
	return dev.Validate(config)
}

// Remember implements [Devices].
func (h *Host) Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return device.From(dev).Remember(ctx, config)
}

// Setup implements [Devices].
func (h *Host) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	if config.AllocateOnly {
		return dev, h.setUpForPlugin(ctx, dev)
	}
	prepare := dev.Setup
	if d, ok := dev.(device.Deferrable); ok {
		prepare = d.SetupDeferred
	}
	prepared, err := prepare(ctx, config)
	if err == nil && goesDownAtSetup(prepared) {
		h.SetDown(prepared)
	}
	return prepared, err
}

// goesDownAtSetup reports whether Setup takes the device's link down. The move into a pod would do so anyway,
// but some drivers need most of a second to close a link, and the container runtime waits for the move.
func goesDownAtSetup(dev types.Device) bool {
	return dev.Link().Physical() && dev.HostState().Up
}

// Rebind recreates the interface of a device that needs it. For a device that has lost its driver, it only records that
// [Host.Free] is going to bind one.
func (h *Host) Rebind(ctx context.Context, row *tables.DRAAllocation,
	beginRebind func(*tables.DRAAllocation, string) error) (*tables.DRAAllocation, error) {
	dev := row.PreparedDevice
	info := device.InfoOf(dev)
	if info.ForNewInterface != nil {
		if next := info.ForNewInterface(); next != nil {
			row = row.With(func(r *tables.DRAAllocation) { r.PreparedDevice = next })
			return row, beginRebind(row, "it has lost its driver")
		}
	}
	if !info.Rebindable || dev.Link().IsZero() {
		return row, nil
	}
	var why string
	if row.IndexBeforeRebind == 0 {
		why = h.RebindReason(ctx, row)
		if why == "" {
			return row, nil
		}
	}
	if row.Config.AllocateOnly {
		if err := h.takeOver(ctx, dev); err != nil {
			return nil, err
		}
	}
	index, err := h.HostIndex(ctx, dev)
	if err != nil {
		return nil, fmt.Errorf("look for the link on the host: %w", err)
	}
	opts := device.RebindOptions{Releasing: new(row.Config)}
	switch {
	case row.IndexBeforeRebind != 0:
		opts.Resume = index != row.IndexBeforeRebind
	case index == 0:
		return row, nil // The link no longer exists, and neither does anything that was stacked on it.
	default:
		opts.Checkpoint = func(rebound device.Extended) error {
			row = row.With(func(r *tables.DRAAllocation) {
				r.PreparedDevice = rebound
				r.IndexBeforeRebind = index
			})
			return beginRebind(row, why)
		}
	}
	if err := device.From(dev).Rebind(ctx, opts); err != nil {
		return nil, err
	}
	return row, h.Detach(ctx, "", row.PreparedDevice)
}

// Free implements [Devices]. If the device had another driver, its interface is restored first.
func (h *Host) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	if config.AllocateOnly {
		if err := h.takeOver(ctx, dev); err != nil {
			return err
		}
	}
	return device.Free(ctx, dev, config, func(restored device.Extended) error { return h.Detach(ctx, "", restored) })
}

// Check implements [Devices].
func (h *Host) Check(ctx context.Context, rows []*tables.DRAAllocation) []error {
	errs := h.askManagers(ctx, rows)
	for i, row := range rows {
		if errs[i] == nil && !row.Config.AllocateOnly {
			errs[i] = h.Mover.RouteDrift(row.PreparedDevice, row.Attachment)
		}
	}
	return errs
}

// Examine implements [Devices].
func (h *Host) Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding {
	devices := make([]drift.Subject, len(rows))
	for i, row := range rows { // Rows are immutable, so a changed row is a new pointer.
		devices[i] = drift.Subject{Prepared: preparedOf(row), Revision: row, IsConfigured: canLose(row)}
	}
	findings := h.Survey.Examine(h.Mover, devices)
	for i, err := range h.askManagers(ctx, rows) {
		if err != nil {
			findings[i].Drift = err
		}
	}
	return findings
}

// Attach implements [Links].
func (h *Host) Attach(
	ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig, undo func(),
) (*types.Attachment, error) {
	var a *types.Attachment
	var err error
	if config.AllocateOnly {
		a, err = h.findTaken(ctx, netns, dev)
	} else {
		a, err = h.Mover.Attach(ctx, netns, dev, link, config, undo)
		if err == nil && a.IfIndex != 0 && config.InPod() != nil && !h.IsTemporary(netns) {
			h.Survey.Attached(h.Mover, a)
		}
	}
	if err != nil {
		return nil, err
	}
	return links.WithGivenAddresses(a, types.Prepared{Device: dev, Config: config}), nil
}

// askManagers asks each device manager once for the drift of its devices.
func (h *Host) askManagers(ctx context.Context, rows []*tables.DRAAllocation) []error {
	errs := make([]error, len(rows))
	byManager := map[types.DeviceManagerType][]int{}
	for i, row := range rows {
		if h.Checkers[row.Manager] != nil && !row.Config.AllocateOnly {
			byManager[row.Manager] = append(byManager[row.Manager], i)
		}
	}
	for manager, places := range byManager {
		checker := h.Checkers[manager]
		devices := make([]types.Prepared, len(places))
		for i, place := range places {
			devices[i] = preparedOf(rows[place])
		}
		for i, err := range checker.Check(ctx, devices) {
			errs[places[i]] = err
		}
	}
	return errs
}
