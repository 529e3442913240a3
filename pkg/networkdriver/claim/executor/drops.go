// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// Drops counts the packets that the rules in pods drop. Those counters outlast the agent, and end with the pod.
type Drops interface {
	// Resume gets an interface that a restarted agent has found in its pod, before the rows say so. The runtime
	// waits for it.
	Resume(podinterface.Interface)
	// End gets an interface whose sandbox is ending, before its links leave.
	End(podinterface.Interface)
}

// resumeDrops is for the unlocated devices of one pod that have just been found there.
func (e *Executor) resumeDrops(found []*move) {
	for _, i := range e.interfacesOf(found) {
		if i.Link() != nil {
			e.deps.Drops.Resume(i)
		}
	}
	for _, m := range found {
		m.now.FormerDrops = tables.FormerCondition{}
	}
}

func (e *Executor) endDrops(leaving []*move) {
	for _, i := range e.interfacesOf(leaving) {
		if i.Link() != nil {
			e.deps.Drops.End(podinterface.Interface{Members: snapshots(i.Members)})
		}
	}
}
