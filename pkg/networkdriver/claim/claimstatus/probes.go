// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	conditionUniqueAddresses = claimdevices.ConditionUniqueAddresses
	reasonDuplicateAddress   = "DuplicateAddress"
)

// unprobed returns the end of the Ready condition's message for a device whose addresses could not be probed, or "".
func unprobed(row *tables.DRAAllocation) string {
	why := row.Probe.Skipped
	if row.Config.Userspace && row.Config.Detection() != v2alpha1.DetectionOff {
		why = "the device has a userspace driver"
	}
	if why == "" {
		return ""
	}
	return "; its addresses were not probed for duplicates: " + why
}
