// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import "time"

// Progress is zero unless a device's attach is confirmed, slow or incomplete, or the device is a failed bond member.
type Progress struct {
	// ConfirmedUntil is set once the device has its lease and its addresses are probed, if that happens before its pod
	// has a sandbox. The next attach relies on it until that time.
	ConfirmedUntil time.Time `json:",omitzero"`
	// AttachingTo is the sandbox of an attach that continues in the background.
	AttachingTo string `json:",omitempty"`
	// HookWaits is true if that sandbox's containers may be created already, because the gate hook holds them back.
	HookWaits bool `json:",omitempty"`
	// Incomplete is true while the link is in the pod, but the attach has not configured the pod's interface.
	Incomplete bool `json:",omitempty"`
	// Bypassed is true for a bond member that cannot pass traffic.
	Bypassed bool `json:",omitempty"`
	// DescribedAt is when the attachment last followed a change of the link's MAC address or learned addresses.
	DescribedAt time.Time `json:",omitzero"`
	// AddressRefused says which rule has failed for a new address of the running pod, until its lease changes.
	AddressRefused string `json:",omitempty" yaml:",omitempty"`
}
