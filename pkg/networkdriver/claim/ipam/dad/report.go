// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reporter probes the addresses of attached devices. It changes nothing in a pod. It also covers pods that have probed
// first, because they may get a new lease or outlive the agent.
type Reporter struct {
	Logger *slog.Logger
	Probes Probes
	Events Events
}

// Report probes once, and records an event for a conflict that the row does not have yet. final is true if another
// probe would not help.
func (r Reporter) Report(ctx context.Context, row *tables.DRAAllocation) (result tables.ProbeResult, final bool) {
	result, final = r.probe(ctx, row)
	if result.Skipped == "" || final {
		result.Decided = row.ProbeSubject()
	}
	if result.Conflicts != "" && result.Conflicts != row.Probe.Conflicts {
		r.Logger.Warn("Another host has an address of a pod", "device", row.DeviceName, "pod", row.Pod(),
			"conflicts", result.Conflicts)
		r.Events.DuplicateAddress(row, fmt.Sprintf("device %s: %s", row.DeviceName, result.Conflicts))
	}
	return result, final
}

func (r Reporter) probe(ctx context.Context, row *tables.DRAAllocation) (result tables.ProbeResult, final bool) {
	addresses := row.Config.InPod().Addresses
	if len(addresses) == 0 {
		return result, true // the lease has ended
	}
	conflicts, err := r.Probes.Probe(ctx, row.Attachment, addresses, thorough)
	if err != nil {
		return tables.ProbeResult{Skipped: err.Error()}, errors.Is(err, packet.ErrNoBroadcast)
	}
	if len(conflicts) == 0 {
		return result, true
	}
	isInline := row.Config.Joined == nil
	if answersEveryProbe(ctx, r.Probes, row, conflicts[0]) {
		if isInline { // There is no network in which to turn the probe off.
			return tables.ProbeResult{Skipped: "a host answers every probe, as a router with proxy ARP does"}, true
		}
		return tables.ProbeResult{Conflicts: proxyError(row.Config.Network, conflicts[0]).Error()}, false
	}
	var texts []string
	for _, c := range conflicts {
		texts = append(texts, c.String()+" too")
	}
	if isInline {
		result.Conflicts = problem.Sprintf("%s", strings.Join(texts, ", and ")).
			Fix("give each pod its own address; all pods of one claim template get the same")
		return result, false
	}
	cause := problem.Sprintf("network %s: %s", row.Config.Network, strings.Join(texts, ", and "))
	if lease := row.Config.Lease(); lease != nil && conflicts[0].Address == lease.Address.Addr() {
		result.Conflicts = cause.Fix("reserve such addresses for their hosts on the DHCP server, and recreate the pod")
	} else {
		result.Conflicts = cause.Fix("exclude such addresses from the network, and recreate the pod")
	}
	return result, false
}
