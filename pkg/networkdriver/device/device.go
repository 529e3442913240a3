// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package device defines what the agent needs from a kind of network device. Each package with a kind (sriov,
// netdev, subinterface, dummy) implements [Extended] and [Manager], and the driver's cell lists them.
//
// A device describes itself in an [Info]. Attributes, pool filters and the validation of claim parameters are
// derived from that description, so those methods of a kind take one line each. [Defaults] and [ManagerDefaults]
// supply the methods that a simple kind does not need.
//
// The agent calls a device's methods in this order:
//
//	Remember -> (journal) -> Setup -> (pod runs) -> Rebind, if required -> Free
//
// StateDB tables store devices as [types.Device]. [From] returns such a device as a [Extended].
package device

import (
	"context"
	"errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Extended is one network device, with what the agent needs beyond a [types.Device]. Values are immutable because
// StateDB readers share them; a method that learns something new returns a new value.
type Extended interface {
	types.Device
	types.Rememberer

	// Info describes the device. It makes no system call.
	Info() Info

	// Exposure returns the device files that containers get. Call it only if [Info.Exposes] is true.
	Exposure(cfg types.DeviceConfig) (types.Exposure, error)

	// Rebind unbinds and binds the kernel driver of a device that is back on the host, and waits for the new
	// interface. That destroys interfaces that a pod stacked on the old one and hid in another network namespace.
	// The caller then restores the interface's name and settings. Call Rebind only if [Info.Rebindable] is true.
	// It is not an error if the device is gone or has another driver by now.
	Rebind(ctx context.Context, opts RebindOptions) error

	// Encode returns the JSON that [Manager.Decode] reads back from the same store. MarshalJSON is
	// Encode for [ClaimStatus].
	Encode(to Store) ([]byte, error)
}

// RebindOptions are what [Extended.Rebind] needs from its caller, mostly to survive a crash of the agent.
type RebindOptions struct {
	// Checkpoint receives the device in the form that is valid after the rebind, before anything changes. The caller
	// stores that device and uses it from then on. Checkpoint is nil if an earlier attempt has stored it already.
	Checkpoint func(Extended) error
	// Resume is true if an earlier attempt has already destroyed the old interface.
	Resume bool
	// Releasing is the configuration that Free undoes after the rebind, or nil if the device stays prepared. The
	// rebind may already undo the part that must not apply to the new interface.
	Releasing *types.DeviceConfig
}

// RestoreLink restores the name and settings of the interface that a device's original driver has just created.
type RestoreLink func(Extended) error

// Free frees the device. It calls restoreLink, which may be nil, if it had to bind the original driver again.
func Free(ctx context.Context, d types.Device, cfg types.DeviceConfig, restoreLink RestoreLink) error {
	if free := InfoOf(d).FreeWith; free != nil {
		return free(ctx, cfg, restoreLink)
	}
	return d.Free(ctx, cfg)
}

// Store is a place where an encoded device is kept. It determines how much is stored and how far it is trusted.
type Store int

const (
	// ClaimStatus is the status of a ResourceClaim. It is untrusted, so it holds no data that could be forged to change
	// the node, and Decode prefers what the kernel reports.
	ClaimStatus Store = iota
	// Journal is a committed journal entry. It holds everything that Free needs.
	Journal
	// UncommittedJournal is a journal entry whose Setup may not have finished. A device decoded from it may be usable
	// only for Free. Encode treats it as Journal.
	UncommittedJournal
)

// Defaults implements the methods of [Extended] that only hardware needs. Embed it.
type Defaults struct{}

// Exposure returns no device files.
func (Defaults) Exposure(types.DeviceConfig) (types.Exposure, error) { return types.Exposure{}, nil }

// Rebind fails, because the device has no driver to rebind.
func (Defaults) Rebind(context.Context, RebindOptions) error { return errNotRebindable }

var errNotRebindable = errors.New("the device has no kernel driver that can be rebound")
