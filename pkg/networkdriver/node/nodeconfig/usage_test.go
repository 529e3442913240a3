// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestUsageChangesShareOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &recorder{}
		config := nodeConfig("a")
		writer := startWriter(t, server)
		report := func(allocated int32, isReady bool) {
			status := ready(1, isReady)
			status.AllocatedDevices = allocated
			status.PoolUse = fmt.Sprint("pool ", allocated)
			status.Pools = []v2alpha1.DevicePoolStatus{{Name: "pool", Devices: 8, Allocated: allocated, Free: 8 - allocated}}
			writer.Update(config, status)
			server.advance(time.Second)
		}
		report(0, true)
		report(1, true)
		report(0, true)
		server.advance(time.Minute)
		require.Len(t, server.writes, 1, "a short-lived pod costs no write")

		for allocated := range int32(5) {
			report(allocated+1, true)
		}
		require.Len(t, server.writes, 1)
		server.advance(usageDelay - 5*time.Second)
		require.Len(t, server.writes, 2, "later changes do not postpone the write")
		require.EqualValues(t, 5, server.writes[1].AllocatedDevices)

		report(6, false)
		require.Len(t, server.writes, 3, "any other change is written at once")
	})
}
