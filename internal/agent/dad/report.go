// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dad

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/packet"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// recheckInterval is the pause before the next probe, after a conflict or a failure.
const recheckInterval = time.Minute

// Devices are the prepared devices. The executor implements this interface and documents the methods.
type Devices interface {
	FollowInterfaces(ctx context.Context, wanted func(*tables.DRAAllocation) bool,
		work func(context.Context, *tables.DRAAllocation))
	SetProbeResult(ctx context.Context, row *tables.DRAAllocation, result tables.ProbeResult) error
}

// Reporter probes the addresses of attached devices, and records the result in their rows. It changes nothing in a pod.
// It also covers networks with the mode Prevent, whose pods may get a new lease or outlive the agent.
type Reporter struct {
	Logger  *slog.Logger
	Probes  Probes
	Devices Devices
	Events  Events
}

// Run probes until the context ends.
func (r *Reporter) Run(ctx context.Context) error {
	r.Devices.FollowInterfaces(ctx, func(row *tables.DRAAllocation) bool {
		return row.Config.Detection() != v2alpha1.DetectionOff
	}, r.report)
	return nil
}

// report probes the row's addresses until no other host has one of them.
func (r *Reporter) report(ctx context.Context, row *tables.DRAAllocation) {
	for known := row.Probe; ; {
		result, final := r.probe(ctx, row)
		if ctx.Err() != nil {
			return
		}
		if result != known && r.Devices.SetProbeResult(ctx, row, result) == nil {
			if known = result; result.Conflicts != "" {
				r.Logger.Warn("Another host has an address of a pod", "device", row.DeviceName, "pod", row.Pod(),
					"conflicts", result.Conflicts)
				r.Events.DuplicateAddress(row, fmt.Sprintf("device %s: %s", row.DeviceName, result.Conflicts))
			}
		}
		if final || !pause.For(ctx, recheckInterval) {
			return
		}
	}
}

// probe probes once. final is true if another probe would not help.
func (r *Reporter) probe(ctx context.Context, row *tables.DRAAllocation) (result tables.ProbeResult, final bool) {
	addresses := row.Config.InPod().Addresses
	if len(addresses) == 0 {
		return result, true // the lease has ended
	}
	conflicts, err := r.Probes.Probe(ctx, row.Attachment, addresses)
	if err != nil {
		return tables.ProbeResult{Skipped: err.Error()}, errors.Is(err, packet.ErrNoBroadcast)
	}
	if len(conflicts) == 0 {
		return result, true
	}
	var texts []string
	for _, c := range conflicts {
		texts = append(texts, c.String()+" too")
	}
	result.Conflicts = fmt.Sprintf("network %s: %s; exclude such addresses from the network, and recreate the pod",
		row.Config.Network, strings.Join(texts, ", and "))
	return result, false
}
