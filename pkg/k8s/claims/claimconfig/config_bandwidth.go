// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

// Bandwidth returns the limit of the device's network, which is zero if there is none.
func (c DeviceConfig) Bandwidth() Bandwidth {
	if c.Joined == nil {
		return Bandwidth{}
	}
	return c.Joined.Bandwidth
}
