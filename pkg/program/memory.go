// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package program

import (
	"os"
	"runtime/debug"
)

// LimitHeapGrowth lets the heap grow by only half between collections, unless the environment sets GOGC. The heaps of
// the agent and the operator are mostly long-lived caches. With less, the agent would collect several times per pod.
func LimitHeapGrowth() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50)
	}
}
