// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package health

import (
	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/internal/agent/podinterface"
	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Room is the former name of [Monitor].
//
// Deprecated: Use [Monitor].
type Room = Monitor

// Bonds changes bonds in pods.
//
// Deprecated: Use [Params.FailedMembers].
type Bonds interface {
	// FailOver makes one of the spares active if the failed interface is the active member of a bond. It reports
	// whether it did. All interfaces are in one pod.
	FailOver(failed *types.Attachment, spares []*types.Attachment) (bool, error)
}

// FailOver implements [Bonds].
//
// Deprecated: Use [podnet.Mover.SteerBond].
func (k Kernel) FailOver(failed *types.Attachment, spares []*types.Attachment) (bool, error) {
	return podnet.New(k.Logger, podnet.Config{}).SteerBond(spares, []*types.Attachment{failed})
}

// callBonds serves a program that has set [Params.Bonds].
func (m *Monitor) callBonds(failed sets.Set[string]) {
	if m.Bonds == nil {
		return
	}
	for _, bond := range podinterface.Of(statedb.Collect(m.Allocations.All(m.DB.ReadTxn()))) {
		working, bypassed := bond.WithFailed(failed).Ports()
		for i := 0; i < len(bypassed) && len(working) > 0; i++ {
			if _, err := m.Bonds.FailOver(bypassed[i], working); err != nil {
				m.Logger.Warn("Cannot make another member of a bond active", "device", bond.ID(), "error", err)
			}
		}
	}
}
