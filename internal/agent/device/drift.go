// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package device

import "context"

// RepairableDrift is a result of [Manager.Check] for drift that [Device.Prepare] cannot correct, because the device's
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
