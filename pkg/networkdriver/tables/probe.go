// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package tables

// ProbeResult is the result of duplicate address detection. It is zero unless there is something to report.
type ProbeResult struct {
	// Conflicts names the device's addresses that other hosts also use, and names those hosts.
	Conflicts string `json:",omitempty"`
	// Skipped is the reason why the addresses were not probed.
	Skipped string `json:",omitempty"`
}
