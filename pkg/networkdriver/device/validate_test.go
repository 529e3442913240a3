// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestOnlyHardwareHasTuningAndClock(t *testing.T) {
	hardware := Info{Traits: Traits{Rebindable: true}}
	share := Info{ShareOf: "eth1"}
	tuned := &types.Network{Link: &types.LinkSettings{Tuning: v2alpha1.NetworkTuning{GROFlushTimeout: new(int32(1))}}}
	for want, config := range map[string]types.DeviceConfig{
		"no hardware queues": {Joined: tuned}, "clock: ": {Clock: v2alpha1.ClockRead},
	} {
		require.NoError(t, hardware.Validate(config))
		require.ErrorContains(t, share.Validate(config), want)
	}
}
