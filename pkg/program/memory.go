// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package program

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// heapGrowth is how much a large heap grows between collections, in percent. The heaps of the agent and the operator
// are mostly long-lived caches.
const heapGrowth = 50

// LimitHeapGrowth lets the heap grow by only half between collections, unless the environment sets GOGC.
func LimitHeapGrowth() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(heapGrowth)
	}
}

// CollectAfter is [LimitHeapGrowth], but lets a small heap grow by about that many bytes.
func CollectAfter(bytes uint64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	// Go has no setting for this, so each collection sets the percentage for the next one.
	scanned := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(scanned)
	var base uint64
	for _, sample := range scanned {
		base += sample.Value.Uint64()
	}
	debug.SetGCPercent(growthFor(base, bytes))
	runtime.AddCleanup(new(*byte), CollectAfter, bytes)
}

// growthFor returns the percentage of the base that is that many bytes, but at least heapGrowth.
func growthFor(base, bytes uint64) int {
	const smallestBase = 4 << 20 // Go scales its minimum heap of this size by the percentage too.
	return max(heapGrowth, int(100*bytes/max(base, smallestBase)))
}
