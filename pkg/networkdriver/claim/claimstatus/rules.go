// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
)

// withRules adds why the agent cannot update the rules of the device's interface. The device stays healthy, because its
// pod keeps the former rules, and a Service would otherwise lose all of its endpoints while the API server is slow.
func (h deviceHealth) withRules(row *tables.DRAAllocation, rows []*tables.DRAAllocation) deviceHealth {
	failures := row.RuleFailures()
	if len(failures) == 0 || !podinterface.Containing(row, rows).IsInPod() {
		return h
	}
	if h.Reason == conditionHealthy {
		h = deviceHealth{Status: metav1.ConditionTrue, Reason: netpolicy.ReasonRulesOutdated}
	} else {
		failures = append([]string{h.Message}, failures...)
	}
	h.Message = problem.Truncate(problem.Join(failures), maxMessageLen)
	return h
}
