// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// describeInterval is the least time between two changes of a row's MAC address or learned addresses. Each writes the
// claim's status, and a pod or a router decides how often they happen.
const describeInterval = time.Minute

func (e *Executor) mayDescribe(row *tables.DRAAllocation) bool {
	return e.deps.Clock.Now().Sub(row.Progress.DescribedAt) >= describeInterval
}

// recordLink records a link that was found in a sandbox.
func (e *Executor) recordLink(m *move, s types.Sandbox, found *types.Attachment) {
	earlier := preparedOf(m.now)
	isFollowed := attachedTo(m.row, s.ID)
	earlier.Attachment = m.row.Attachment
	if !isFollowed {
		earlier.Attachment = beforeRestart(m.row, found)
	}
	a := inSandbox(s, links.WithGivenAddresses(found, earlier))
	m.now.Attachment = a
	m.now.FormerIPs = nil
	if !isFollowed {
		return
	}
	a.Again = m.row.Attachment.Again
	switch described, differs := links.AsDescribed(a, m.row.Attachment, m.now.Config); {
	case !differs:
	case e.mayDescribe(m.row):
		m.now.Progress.DescribedAt = e.deps.Clock.Now()
	default:
		m.now.Attachment = described
	}
}

// beforeRestart returns the link's addresses that its claim had before the agent's restart. It returns nil if there are
// none, as in a sandbox that was created meanwhile.
func beforeRestart(row *tables.DRAAllocation, found *types.Attachment) *types.Attachment {
	var ips []string
	for _, ip := range found.IPs {
		if slices.Contains(row.FormerIPs, ip) {
			ips = append(ips, ip)
		}
	}
	if len(ips) == 0 {
		return nil
	}
	return &types.Attachment{IPs: ips}
}
