// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestIPv6RouteDoesNotReplaceIPv4(t *testing.T) {
	netns := testenv.NetNS(t)
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), netns)
	require.NoError(t, err)
	defer conn.Close()
	isSpare := func(commands ...string) bool {
		testenv.IP(t, netns, commands...)
		view, err := Scan(Kernel{conn}, nil)
		require.NoError(t, err)
		require.NotEqual(t, view.HasVitalDefault(50), view.HasDefaultWithout(50))
		return view.HasDefaultWithout(50)
	}
	require.False(t, isSpare("link add vf0 index 50 up type veth peer name own0", "link set own0 up",
		"route add default dev vf0 proto dhcp", "route add ::/0 dev own0 proto ra"))
	require.True(t, isSpare("route add default dev own0 metric 5 proto dhcp"))

	testenv.IP(t, netns, "route replace default dev vf0 proto boot") // as the script of dhclient writes it
	view, err := Scan(Kernel{conn}, nil)
	require.NoError(t, err)
	require.True(t, view.HasVitalDefault(50))
}
