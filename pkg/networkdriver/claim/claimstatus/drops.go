// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
)

// DropsChanged writes the claim's status after [WriterParams.Drops] has changed its result.
func (w *Writer) DropsChanged(claim tables.ClaimRef) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.enqueue(claim)
}

// dropsOf returns the content of the condition FramesDropped, which only the first member of a bond has.
func (w *Writer) dropsOf(row *tables.DRAAllocation, rows []*tables.DRAAllocation) deviceHealth {
	if i := podinterface.Containing(row, rows); i.Stored() == row {
		if reason, message := w.Drops(i); reason != "" {
			return deviceHealth{metav1.ConditionTrue, reason, problem.Truncate(message, maxMessageLen)}
		}
	}
	return deviceHealth{}
}
