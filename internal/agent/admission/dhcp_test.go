// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package admission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestNetworkWithDHCPIsRefused(t *testing.T) {
	w := &wanted{request: "net", config: types.DeviceConfig{Network: "lan", Joined: &types.Network{}}}
	require.NoError(t, new(Checker).checkInterface(w))
	w.config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	require.ErrorContains(t, new(Checker).checkInterface(w), "network lan: this agent has no DHCP client")
}
