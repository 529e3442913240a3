// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"cmp"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Detection returns the mode of duplicate address detection for the device. It is Off if no network gives the device an
// address, and for a silent interface.
func (c DeviceConfig) Detection() v2alpha1.DuplicateAddressDetection {
	if c.Silent || c.Joined == nil || len(c.Joined.Addresses) == 0 && !c.UsesDHCP() {
		return v2alpha1.DetectionOff
	}
	return cmp.Or(c.Joined.Detection, v2alpha1.DetectionReport)
}
