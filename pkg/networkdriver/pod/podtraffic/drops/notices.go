// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// resolutionTime is longer than the kernel's three requests for a neighbor, after which it updates the entry once more.
const resolutionTime = 5 * time.Second

// noticed is the part of a history that leads to [traffic.Notices]. Any pod can cause those at will, and a limit's
// drops are no fault, so they cause no event, and a pod gets one write for them in refreshTime. Only the return of a
// gateway is written sooner.
type noticed struct {
	// suspect is the gateway that has not answered in the last scan, which was at scannedAt. It becomes silent once the
	// pod has asked again in vain.
	suspect, silent netip.Addr
	scannedAt       time.Time
	// limitedAt has the last scan in which each limit had dropped packets.
	limitedAt map[traffic.Cause]time.Time
	// shown is what the claim has said since shownAt.
	shown   traffic.Notices
	shownAt time.Time
}

// noteGateway takes the result of a scan, which is zero if no gateway is silent. A gateway that is silent stays so
// without a new request, so that the report of a pod that rarely sends does not flap.
func (n *noticed) noteGateway(found silence, now time.Time) {
	hasAskedAgain := found.age < now.Sub(n.scannedAt)-resolutionTime
	switch {
	case found.gateway != n.suspect:
		n.silent = netip.Addr{}
	case hasAskedAgain:
		n.silent = found.gateway
	}
	n.suspect = found.gateway
	n.scannedAt = now
}

// resume takes over what the claim said before a restart, as if the last scan had found it.
func (n *noticed) resume(former traffic.Notices, now time.Time) {
	n.shown = former
	n.shownAt = now
	n.suspect = former.SilentGateway
	n.silent = former.SilentGateway
	if former.Egress > 0 {
		n.limitedAt[traffic.BandwidthEgress] = now
	}
	if former.Ingress > 0 {
		n.limitedAt[traffic.BandwidthIngress] = now
	}
}

// notices returns what the claim should say now.
func (h *history) notices(now time.Time) traffic.Notices {
	recent := func(cause traffic.Cause) uint64 {
		if now.Sub(h.limitedAt[cause]) >= refreshTime {
			return 0
		}
		return h.counted[cause]
	}
	return traffic.Notices{
		SilentGateway: h.silent, Egress: recent(traffic.BandwidthEgress), Ingress: recent(traffic.BandwidthIngress),
	}
}

// reviewNotices updates the notices that the pods' budgets allow, and returns their claims.
func (m *Monitor) reviewNotices(all []podinterface.Interface, now time.Time) (changed []tables.ClaimRef) {
	var due []podinterface.Interface
	for _, i := range all {
		if h := m.histories[keyOf(i)]; h != nil && h.notices(now) != h.shown {
			due = append(due, i)
		}
	}
	// The oldest notice goes first, so the claims of a pod take turns.
	slices.SortStableFunc(due, func(a, b podinterface.Interface) int {
		return m.histories[keyOf(a)].shownAt.Compare(m.histories[keyOf(b)].shownAt)
	})
	for _, i := range due {
		row := i.Stored()
		h := m.histories[keyOf(i)]
		b := m.budgets[row.PodUID]
		isTooSoon := !b.noticedAt.Equal(now) && now.Sub(b.noticedAt) < refreshTime
		hasGatewayReturned := h.shown.SilentGateway.IsValid() && !h.silent.IsValid()
		if !b.allows(row.ClaimRef(), now) || (isTooSoon && !hasGatewayReturned) {
			continue
		}
		h.shown = h.notices(now)
		h.shownAt = now
		b.claim = row.ClaimRef()
		b.wroteAt = now
		b.noticedAt = now
		m.budgets[row.PodUID] = b
		changed = append(changed, row.ClaimRef())
	}
	return changed
}
