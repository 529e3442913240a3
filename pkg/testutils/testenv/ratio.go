// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"slices"
	"testing"
	"time"
)

// Step is an operation that a benchmark times. The function that it returns undoes the operation and is not timed.
type Step func() (undo func())

// Ratio benchmarks the driver's implementation against the bare kernel calls, in alternating order. It reports the
// median time of each, and their ratio.
func Ratio(b *testing.B, ours, bare Step) {
	took := Medians(b, ours, bare)
	b.ReportMetric(took[0], "ours-ms")
	b.ReportMetric(took[1], "bare-ms")
	b.ReportMetric(took[0]/took[1], "ratio")
}

// Medians runs a benchmark loop that rotates the order of the steps, so that each runs first equally often. It returns
// their median times in milliseconds.
func Medians(b *testing.B, steps ...Step) (medians []float64) {
	took := make([][]time.Duration, len(steps))
	for round := 0; b.Loop(); round++ {
		for turn := range steps {
			i := (round + turn) % len(steps)
			start := time.Now()
			undo := steps[i]()
			took[i] = append(took[i], time.Since(start))
			undo()
		}
	}
	for _, all := range took {
		slices.Sort(all)
		medians = append(medians, 1000*all[len(all)/2].Seconds())
	}
	return medians
}
