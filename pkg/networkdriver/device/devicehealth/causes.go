// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// taintDomain prefixes every taint key. It does not depend on the driver's name, so tolerations do not depend on that
// name either.
const taintDomain = "networkdriver.cilium.io/"

const (
	// debounceDelay is how long a transient condition, such as a link flap, is ignored.
	debounceDelay = 1500 * time.Millisecond
	// failingDelay is how long attaching or releasing must keep failing before the device is unhealthy.
	failingDelay = 30 * time.Second
	// recoveryDelay is how long a condition must be absent before the device is healthy again.
	recoveryDelay = 10 * time.Second
)

// rule defines the consequences of a cause.
type rule struct {
	// taint is the taint key without its domain. If it is empty, the device is unpublished regardless of tolerations.
	taint string
	// after is how long the condition must last before it counts.
	after time.Duration
	// hard is true if the device is unusable. The device is then unpublished if the API server does not support device
	// taints.
	hard bool
	// evicts is true if the condition evicts pods in pools that enable eviction. It is false for conditions that
	// another tenant could cause and for those that leave the device working.
	evicts bool
}

var rules = map[types.Cause]rule{
	types.CauseQuarantined:    {"", 0, true, false},
	types.CauseLinkMissing:    {"link-missing", debounceDelay, true, true},
	types.CauseDriverGone:     {"driver-gone", debounceDelay, true, true},
	types.CausePFDown:         {"pf-down", debounceDelay, false, true},
	types.CauseNoCarrier:      {"no-carrier", debounceDelay, false, true},
	types.CauseDuplicateMAC:   {"duplicate-mac", debounceDelay, true, false},
	types.CauseFailing:        {"failing", failingDelay, true, false},
	types.CauseLeaseLost:      {"lease-lost", debounceDelay, false, false},
	types.CauseVLANFiltered:   {"vlan-filtered", debounceDelay, false, false},
	types.CauseBridgeFiltered: {"bridge-filtered", debounceDelay, false, false},
	types.CauseWrongMode:      {"wrong-mode", debounceDelay, false, false},
	types.CauseWrongParent:    {"wrong-parent", debounceDelay, false, false},
	types.CauseMTUTooSmall:    {"mtu-too-small", debounceDelay, false, false},
	types.CauseMTUChanged:     {"mtu-changed", debounceDelay, false, false},
	types.CauseSlowLink:       {"slow-link", debounceDelay, false, false},

	types.CauseRDMAFilesChanged:  {"rdma-files-changed", debounceDelay, true, false},
	types.CauseVLANMaybeFiltered: {"vlan-filtered", debounceDelay, false, false},
}

// Taints returns the taints of a device in a pool with the given faultEffect (v2alpha1.FaultEffect...). The publisher
// sets their timestamps.
func Taints(h *tables.DeviceHealth, effect string) []resourceapi.DeviceTaint {
	if h == nil {
		return nil
	}
	var taints []resourceapi.DeviceTaint
	for _, f := range h.Faults {
		r := rules[f.Cause]
		if r.taint == "" {
			continue
		}
		taint := resourceapi.DeviceTaint{Key: taintDomain + r.taint, Value: f.Of, Effect: resourceapi.DeviceTaintEffectNoSchedule}
		if r.evicts && !h.Redundant && effect == v2alpha1.FaultEffectNoExecute {
			taint.Effect = resourceapi.DeviceTaintEffectNoExecute
		}
		taints = append(taints, taint)
	}
	return taints
}

// CannotServe reports whether the device must be unpublished if the API server does not support device taints.
func CannotServe(h *tables.DeviceHealth) bool {
	if h == nil {
		return false
	}
	for _, f := range h.Faults {
		if rules[f.Cause].hard {
			return true
		}
	}
	return false
}
