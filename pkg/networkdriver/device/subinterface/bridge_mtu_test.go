// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestPortOfBridgePluginHasItsMTU(t *testing.T) {
	const plugin = `"cni": {"plugin": "bridge"},`
	h := newBridgeHost(t, "")
	mtu := func(n int, parameters string) int {
		p := h.start(h.claim(n, parameters))
		defer p.stop()
		require.NoError(t, h.drift(p))
		return p.link().Attrs().MTU
	}
	h.ip("link set nic0 mtu 9000", "link set up0 mtu 9000")
	require.Equal(t, 9000, mtu(1, ""))
	require.Equal(t, 1500, mtu(2, plugin))
	require.Equal(t, 4000, mtu(3, plugin+`"mtu": 4000,`))
	require.Equal(t, 9000, h.link("br0").Attrs().MTU)

	h.ip("link set up0 mtu 1450")
	require.Equal(t, 1450, mtu(4, plugin), "the bridge would drop larger frames")
}

func TestPortThatLosesItsMTU(t *testing.T) {
	h := newBridgeHost(t, "")
	h.ip("link set nic0 mtu 9000", "link set up0 mtu 9000")
	for n, c := range map[int]struct{ parameters, mtu string }{1: {"", "9000"}, 2: {`"mtu": 1400,`, "1400"}} {
		p := h.start(h.claim(n, c.parameters))
		health := func(commands ...string) string {
			testenv.IP(t, p.Attachment.NetNS, commands...)
			return h.health(p)
		}
		require.NotContains(t, health("link add eth0 mtu 1500 type veth"), "MTU")
		require.NotContains(t, health("link set net1 mtu 1300"), "MTU", "the pod's own choice")
		require.Regexp(t, "MTUChanged .*1500 in place of "+c.mtu, health("link set net1 mtu 1500"))
		require.NotContains(t, health("link set net1 mtu "+c.mtu), "MTU")
		p.stop()
	}
}
