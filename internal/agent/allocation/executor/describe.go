// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"time"

	"github.com/cilium/networkdriver/internal/agent/podnet"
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
func (e *Executor) recordLink(m *move, s Sandbox, found *types.Attachment) {
	earlier := preparedOf(m.now)
	if earlier.Attachment = m.row.Attachment; !attachedTo(m.row, s.ID) {
		earlier.Attachment = nil
	}
	a := s.holds(podnet.WithGivenAddresses(found, earlier))
	if m.now.Attachment = a; earlier.Attachment == nil {
		return
	}
	switch a.Again = earlier.Attachment.Again; {
	case !podnet.LooksDifferent(a, earlier.Attachment):
	case e.mayDescribe(m.row):
		m.now.Progress.DescribedAt = e.deps.Clock.Now()
	default:
		a.MAC, a.Learned = earlier.Attachment.MAC, earlier.Attachment.Learned
	}
}
