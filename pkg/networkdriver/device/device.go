// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package device defines what the agent needs from a kind of network device. Each subdirectory with a kind (sriov,
// netdev, subinterface, dummy) implements [Device] and [Manager], and the driver's cell lists them.
//
// A device describes itself in an [Info]. Attributes, pool filters and the validation of claim parameters are
// derived from that description, so a kind does not implement them. [Defaults] and [ManagerDefaults] supply the
// methods that a simple kind does not need.
//
// The agent calls a device's methods in this order:
//
//	Snapshot -> (journal) -> Prepare -> (pod runs) -> Rebind, if required -> Release
//
// StateDB tables store devices as [types.Device]. [From] and [Row] convert between the two interfaces.
package device

import (
	"context"
	"errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Device is one network device. Values are immutable because StateDB readers share them; a method that learns
// something new returns a new value.
type Device interface {
	// Info describes the device. It makes no system call.
	Info() Info

	// Snapshot returns the device with the host state that Prepare would change, so that the caller can write that
	// state to the journal first. It changes nothing, and it keeps a snapshot that the device already has.
	Snapshot(ctx context.Context, cfg types.DeviceConfig) (Device, error)

	// Prepare applies the whole configuration on the host and returns the prepared device. It does not move the
	// interface; package podnet does. Prepare is idempotent, keeps the snapshot, and undoes its changes on failure.
	Prepare(ctx context.Context, cfg types.DeviceConfig) (Device, error)

	// Exposure returns the device files that containers get. Call it only if [Info.Exposes] is true.
	Exposure(cfg types.DeviceConfig) (types.Exposure, error)

	// Rebind unbinds and binds the kernel driver of a device that is back on the host, and waits for the new
	// interface. That destroys interfaces that a pod stacked on the old one and hid in another network namespace.
	// The caller then restores the interface's name and settings. Call Rebind only if [Info.Rebindable] is true.
	// It is not an error if the device is gone or has another driver by now.
	Rebind(ctx context.Context, opts RebindOptions) error

	// Release undoes Prepare after the interface has returned to the host. It is idempotent, and it is not an
	// error if the device is gone.
	Release(ctx context.Context, cfg types.DeviceConfig, opts ReleaseOptions) error

	// WithPrepared completes this newly scanned device with data from its prepared counterpart. A scan cannot see that
	// data, such as the interface name, while the interface is in a pod.
	WithPrepared(prepared Device) Device

	// Encode returns the JSON that [Manager.Decode] reads back from the same store.
	Encode(to Store) ([]byte, error)
}

// RebindOptions are what [Device.Rebind] needs from its caller, mostly to survive a crash of the agent.
type RebindOptions struct {
	// Checkpoint receives the device in the form that is valid after the rebind, before anything changes. The caller
	// stores that device and uses it from then on. Checkpoint is nil if an earlier attempt has stored it already.
	Checkpoint func(Device) error
	// Resume is true if an earlier attempt has already destroyed the old interface.
	Resume bool
	// releasing is unexported because programs can reach this type, and a release would freeze the field.
	releasing *types.DeviceConfig
}

// RebindBeforeRelease returns the options of a rebind after which [Device.Release] undoes the configuration. Such a
// rebind may already undo the part that must not apply to the new interface.
func RebindBeforeRelease(cfg types.DeviceConfig) RebindOptions { return RebindOptions{releasing: &cfg} }

// Releasing returns the configuration of [RebindBeforeRelease], or nil for other options.
func Releasing(opts RebindOptions) *types.DeviceConfig { return opts.releasing }

// ReleaseOptions are what [Device.Release] needs from its caller.
type ReleaseOptions struct {
	// RestoreLink restores the name and settings of the device's interface. Release calls it if it had to bind the
	// original driver again, because that creates a new interface. It may be nil.
	RestoreLink func(Device) error
}

// Store is a place where an encoded device is kept. It determines how much is stored and how far it is trusted.
type Store int

const (
	// ClaimStatus is the status of a ResourceClaim. It is untrusted, so it holds no data that could be forged to change
	// the node, and Decode prefers what the kernel reports.
	ClaimStatus Store = iota
	// Journal is a committed journal entry. It holds everything that Release needs.
	Journal
	// UncommittedJournal is a journal entry whose Prepare may not have finished. A device decoded from it may be usable
	// only for Release. Encode treats it as Journal.
	UncommittedJournal
)

// Defaults implements the methods of [Device] that only hardware needs. Embed it.
type Defaults struct{}

// Exposure returns no device files.
func (Defaults) Exposure(types.DeviceConfig) (types.Exposure, error) { return types.Exposure{}, nil }

// Rebind fails, because the device has no driver to rebind.
func (Defaults) Rebind(context.Context, RebindOptions) error { return errNotRebindable }

var errNotRebindable = errors.New("the device has no kernel driver that can be rebound")
