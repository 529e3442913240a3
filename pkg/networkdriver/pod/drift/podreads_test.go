// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLinksShareTheirPodsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := map[linkInPod]func() bool{}
		for i := range 32 {
			all[linkInPod{"quick", i}] = func() bool { return true }
			all[linkInPod{"slow", i}] = func() bool { time.Sleep(readBudget * 2 / 3); return true }
		}
		var reads podReads[bool]
		require.Len(t, reads.run(all), 32+2)
	})
}

func TestSlowPodHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counting := func(duration time.Duration) func() int {
			count := 0
			return func() int {
				count++
				time.Sleep(duration)
				return count
			}
		}
		quick := linkInPod{netns: "a"}
		busy := linkInPod{netns: "b"}
		router := linkInPod{netns: "c"}
		all := map[linkInPod]func() int{quick: counting(0), busy: counting(time.Second), router: counting(time.Minute)}
		var reads podReads[int]
		require.Equal(t, map[linkInPod]int{quick: 1, busy: 1}, reads.run(all))
		require.Equal(t, map[linkInPod]int{quick: 2, busy: 2}, reads.run(all))
		time.Sleep(time.Minute)
		require.Equal(t, map[linkInPod]int{quick: 3, busy: 3, router: 1}, reads.run(all))
		time.Sleep(2 * time.Minute)
		require.NotContains(t, reads.run(all), router)
		require.Empty(t, reads.late, "the router rests")
		time.Sleep(2 * time.Minute)
		reads.run(all)
		require.Contains(t, reads.late, router.netns)
		time.Sleep(time.Minute) // The last read must end before the test.
	})
}
