// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// ProbeResult is the result of duplicate address detection. It is zero unless there is something to report, or the
// node's routes depend on it.
type ProbeResult struct {
	// Conflicts names the device's addresses that other hosts also use, and names those hosts.
	Conflicts string `json:",omitempty"`
	// Skipped is the reason why the addresses were not probed.
	Skipped string `json:",omitempty"`
	// Decided is the value of [DRAAllocation.ProbeSubject] for which the probe has come to a result.
	Decided string `json:",omitempty"`
}

// ProbeSubject names the addresses that must be probed before the node routes to the pod. It is empty if there are
// none.
func (a *DRAAllocation) ProbeSubject() string {
	network := a.Config.InPod()
	if network == nil || !network.ReachableFromNode || len(network.Addresses) == 0 ||
		a.Config.Detection() == v2alpha1.DetectionOff {
		return ""
	}
	return fmt.Sprint(network.Addresses)
}

// AwaitsProbe reports whether this run of the agent has yet to learn if another host has one of those addresses.
func (a *DRAAllocation) AwaitsProbe() bool {
	subject := a.ProbeSubject()
	return subject != "" && subject != a.Probe.Decided
}
