// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
)

// The checks work before and after the node has a config.
func TestDriverChecks(t *testing.T) {
	configs := &nodeConfigs{changes: make(chan *v2alpha1.CiliumNetworkDriverNodeConfig)}
	a := startAgent(t, configs, nodeObject())
	waitFor := func(text string, answer func() any) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(fmt.Sprint(answer()), text) },
			20*time.Second, 10*time.Millisecond, text)
	}
	findings := func() any { return a.agent.CheckNode().Findings }
	refusal := func() any {
		_, err := a.agent.CheckDevice(t.Context(), checkreport.DeviceRequest{Device: "dummy0", VLAN: 5})
		return err
	}
	waitFor("create a NodeConfig named "+testNode, findings)
	waitFor("enable NRI in the container runtime", findings)
	waitFor("the agent manages no devices yet", refusal)

	configs.changes <- nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			Dummy: &v2alpha1.DummyDeviceManagerConfig{Enabled: true, Count: 1},
		},
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}}},
	})
	waitFor("Error "+nodestatus.ReasonWaitingForNRI, findings)
	require.Equal(t, "not connected", a.agent.CheckNode().NRI)
	waitFor("dummy0 is a dummy interface; to fix it: choose a VF or a physical NIC", refusal)
}
