// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"slices"
	"strings"
)

// SortRuns sorts each run of neighboring calls that have the prefix, because such calls happen side by side.
func SortRuns(calls []string, prefix string) []string {
	start := 0
	for i, call := range calls {
		if !strings.HasPrefix(call, prefix) {
			start = i + 1
		}
		slices.Sort(calls[start : i+1])
	}
	return calls
}
