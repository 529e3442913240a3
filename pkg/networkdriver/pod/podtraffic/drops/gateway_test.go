// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkGateways measures the CPU time that the gateways of 250 pods add to each second of an idle agent.
func BenchmarkGateways(b *testing.B) {
	testenv.Privileged(b)
	var all []podinterface.Interface
	for n := range 250 {
		all = append(all, podinterface.Of([]*tables.DRAAllocation{{
			DeviceName: fmt.Sprint(n), Attachment: &types.Attachment{NetNS: testenv.NetNS(b), IfName: "lo", IfIndex: 1},
			Config: types.DeviceConfig{Joined: &types.Network{Routes: []types.Route{{Via: netip.MustParseAddr("192.0.2.1")}}}},
		}})...)
	}
	cpuTime := func() time.Duration {
		var used unix.Timespec
		require.NoError(b, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used))
		return time.Duration(used.Nano())
	}
	m := &Monitor{Logger: slog.New(slog.DiscardHandler)}
	var used time.Duration
	for b.Loop() {
		time.Sleep(100 * time.Millisecond) // A scan finds the caches cold.
		before := cpuTime()
		require.Empty(b, m.silentGateways(all))
		used += cpuTime() - before
	}
	b.ReportMetric(1000*used.Seconds()/float64(b.N)/ScanInterval.Seconds(), "cpu-ms/s")
}
