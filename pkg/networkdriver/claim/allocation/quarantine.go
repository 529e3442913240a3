// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/logging"
)

// reasonDeviceQuarantined is the reason of the Node event about a quarantined device.
const reasonDeviceQuarantined = "DeviceQuarantined"

// FollowQuarantine has the quarantined devices rechecked, and reports each new one in a Node event, until the context
// ends. The function quarantine returns the reason for each device, and a channel that is closed when they change.
func (m *Manager) FollowQuarantine(ctx context.Context, quarantine func() (map[string]string, <-chan struct{}),
	warnNode func(reason, message string),
) {
	var reported logging.Problems[string]
	concurrency.Follow(ctx, quarantine, func(reasons map[string]string) {
		for _, device := range reported.Replace(slices.Sorted(maps.Keys(reasons))...) {
			warnNode(reasonDeviceQuarantined, fmt.Sprintf("device %s is not published: %s", device, reasons[device]))
		}
		for device := range reasons {
			m.Quarantined(device)
		}
	})
}
