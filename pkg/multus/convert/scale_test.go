// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// repeat formats a text with each number below n, which it passes as its high and its low byte.
func repeat(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i>>8, i&0xff)
	}
	return text.String()
}

// growing returns inputs of a given size.
var growing = map[string]func(n int) string{
	"unknown keys": func(n int) string {
		return definition("red/a", "", "{type: macvlan, master: eth1"+repeat(n, ", key%d_%d: 1")+"}")
	},
	"sysctls": func(n int) string { return macvlan("{}", "{type: tuning, sysctl: {"+repeat(n, "a%d.b%d: 1, ")+"}}") },
	"plugins": func(n int) string { return macvlan("{}", repeat(n, "{type: tuning, a%d: %d}, ")) },
	"subnets": func(n int) string {
		return macvlan("{type: whereabouts, ipRanges: [" + repeat(n, "{range: 10.%d.%d.0/24}, ") + "]}")
	},
	"ranges": func(n int) string {
		return macvlan("{type: whereabouts, ipRanges: [" + repeat(n, "{range: 10.%[1]d.%[2]d.1-10.%[1]d.%[2]d.9/8}, ") + "]}")
	},
	"excluded": func(n int) string {
		return macvlan("{type: whereabouts, range: 10.0.0.0/8, exclude: [" + repeat(n, "10.%d.%d.1, ") + "]}")
	},
	"routes": func(n int) string {
		return macvlan("{}", "{type: route-override, addroutes: ["+repeat(n, "{dst: 10.%d.%d.0/24}, ")+"]}")
	},
	"members": func(n int) string {
		return definition("red/a", "", strings.Replace(bondConfig, "[", "["+repeat(n, "{name: a%d_%d}, "), 1))
	},
	"definitions and pods": func(n int) string {
		return repeat(n/4, definition("red/a%[1]d-%[2]d", "",
			`{type: macvlan, master: eth1, ipam: {type: host-local, subnet: "10.%[1]d.%[2]d.0/24"}}`)+deployment("a%[1]d-%[2]d"))
	},
}

// BenchmarkGrowth reports how much faster than the input the time grows from 1,000 to 10,000 items. Linear is 1.
func BenchmarkGrowth(b *testing.B) {
	for name, input := range growing {
		b.Run(name, func(b *testing.B) {
			small, large := read(b, input(1000)), read(b, input(10_000))
			var took [2]time.Duration
			for b.Loop() {
				start := time.Now()
				for range 10 {
					_, err := Convert(small, defaults())
					require.NoError(b, err)
				}
				middle := time.Now()
				_, err := Convert(large, defaults())
				require.NoError(b, err)
				took[0], took[1] = took[0]+middle.Sub(start), took[1]+time.Since(middle)
			}
			b.ReportMetric(float64(took[1])/float64(took[0]), "ratio")
		})
	}
}

// TestUnknownKeysCostLinearWork counts allocations, which unlike time do not depend on the machine.
func TestUnknownKeysCostLinearWork(t *testing.T) {
	allocated := func(n int) uint64 {
		objects := read(t, growing["unknown keys"](n))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		result, err := Convert(objects, defaults())
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.Greater(t, len(result.Report), n)
		return after.TotalAlloc - before.TotalAlloc
	}
	require.Less(t, allocated(2000), 15*allocated(200))
}
