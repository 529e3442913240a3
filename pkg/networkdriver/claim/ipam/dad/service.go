// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// ServiceProber probes the addresses of a Service as the [Preventer] probes a static IP.
type ServiceProber struct {
	Probes Probes
	Events Events
}

// FindOwner describes another host that keeps the row's interface from taking the addresses, or returns "".
func (p ServiceProber) FindOwner(ctx context.Context, row *tables.DRAAllocation, addresses []netip.Prefix,
) (string, error) {
	mode := row.Config.Joined.Detection
	if mode == v2alpha1.DetectionOff {
		return "", nil
	}
	timeouts := brief
	if mode == v2alpha1.DetectionPrevent {
		timeouts.Answers = thorough.Answers
	}
	conflicts, err := p.Probes.Probe(ctx, row.Attachment, addresses, timeouts)
	if err != nil {
		return "", fmt.Errorf("probe for duplicate addresses: %w", err)
	}
	asOwn := row.With(func(r *tables.DRAAllocation) {
		r.Config.Joined = new(*r.Config.Joined)
		r.Config.Joined.Addresses = addresses
	})
	for _, c := range conflicts {
		switch {
		case mode == v2alpha1.DetectionReport:
			p.Events.DuplicateAddress(row, fmt.Sprintf("network %s: %s, which is a Service's", row.Config.Network, c))
		case mode == v2alpha1.DetectionPrevent || !row.Config.Joined.MayBeInRange(c.Address) ||
			!answersEveryProbe(ctx, p.Probes, asOwn, c):
			return c.String(), nil
		}
	}
	return "", nil
}
