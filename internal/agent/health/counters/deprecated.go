// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package counters

// VF is a device that is a virtual function.
//
// Deprecated: The collector reads [device.Info].
type VF interface {
	// PF returns the interface name of the physical function and the index of the VF.
	PF() (name string, vf int)
}
