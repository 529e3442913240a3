// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import "context"

// RepairableDrift is a result of [Manager.Check] for drift that [Extended.Setup] cannot correct, because the device's
// interface is in a pod.
type RepairableDrift struct {
	// Reason describes the drift.
	Reason string
	// Cause classifies the drift, for example as a wrong VLAN. It may be nil.
	Cause error
	// Repair corrects the drift without changing the device's identity.
	Repair func(context.Context) error
}

func (d RepairableDrift) Error() string { return d.Reason }

func (d RepairableDrift) Unwrap() error { return d.Cause }

// IdleDrift is a result of [Manager.Check] for a device that waits on the host outside its claim's VLAN. That keeps the
// host out of the VLAN, so only an attach corrects it.
type IdleDrift struct{ Cause error }

func (d IdleDrift) Error() string { return d.Cause.Error() }
func (d IdleDrift) Unwrap() error { return d.Cause }
