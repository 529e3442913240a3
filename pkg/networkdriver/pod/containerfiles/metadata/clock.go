// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// attributeClock is the device file of the PTP clock.
const attributeClock = "ptpClock"

func (f *Files) addClock(attributes map[string]resourceapi.DeviceAttribute, row *tables.DRAAllocation) {
	if row.Config.Clock == "" {
		return
	}
	if clock, err := f.FindClock(row); err == nil { // without the clock, the gate stays closed
		attributes[attributeClock] = resourceapi.DeviceAttribute{StringValue: new(clock.Path())}
	}
}
