// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// policyOf returns the content of the condition PolicyEnforced, which only a device in a pod has.
func policyOf(row *tables.DRAAllocation) deviceHealth {
	if row.Attachment == nil || row.Policy.Reason == "" {
		return deviceHealth{}
	}
	status := metav1.ConditionFalse
	if row.Policy.Reason == netpolicy.ReasonEnforced {
		status = metav1.ConditionTrue
	}
	return deviceHealth{status, row.Policy.Reason, problem.Truncate(row.Policy.Message, maxMessageLen)}
}

// publicConfig returns the device's configuration as the claim's namespace may read it. Tenants can share a network.
func publicConfig(row *tables.DRAAllocation) types.DeviceConfig {
	config := row.Config
	if row.Enforcement() != nil {
		config.Joined = new(*config.Joined)
		config.Joined.Policy = netpolicy.VisibleTo(row.ClaimNamespace, row.Enforcement())
	}
	return config
}
