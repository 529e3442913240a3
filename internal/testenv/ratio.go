// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package testenv

import (
	"slices"
	"testing"
	"time"
)

// Step is something that a benchmark times. What it returns takes it back, and is not timed.
type Step func() (undo func())

// Ratio is the loop of a benchmark that has the driver's way and the bare one take turns, in either order. It reports the median time of each,
// and their ratio.
func Ratio(b *testing.B, ours, bare Step) {
	took := Medians(b, ours, bare)
	b.ReportMetric(took[0], "ours-ms")
	b.ReportMetric(took[1], "bare-ms")
	b.ReportMetric(took[0]/took[1], "ratio")
}

// Medians is the loop of a benchmark in which the steps take turns, and each comes first as often. It returns their median times in milliseconds.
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
