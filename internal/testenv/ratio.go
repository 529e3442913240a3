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
	steps := [2]Step{ours, bare}
	var took [2][]time.Duration
	for round := 0; b.Loop(); round++ {
		for _, i := range []int{round % 2, 1 - round%2} {
			start := time.Now()
			undo := steps[i]()
			took[i] = append(took[i], time.Since(start))
			undo()
		}
	}
	median := func(all []time.Duration) float64 {
		slices.Sort(all)
		return 1000 * all[len(all)/2].Seconds()
	}
	b.ReportMetric(median(took[0]), "ours-ms")
	b.ReportMetric(median(took[1]), "bare-ms")
	b.ReportMetric(median(took[0])/median(took[1]), "ratio")
}
