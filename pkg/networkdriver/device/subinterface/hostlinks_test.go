// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestHostLinksAreListedOnlyAfterAnEvent(t *testing.T) {
	testenv.Privileged(t)
	netns := testenv.NetNS(t)
	testenv.IP(t, netns, "link add name busy up type veth peer name idle")
	h, err := rtlink.DialPath(slog.New(slog.DiscardHandler), netns)
	require.NoError(t, err)
	defer h.Close()
	veths, err := linksOfKind(h, "veth")
	require.NoError(t, err)
	require.Len(t, veths, 2, "the loopback interface is skipped")

	var cache hostLinks
	seesAlias := func(name, alias string) bool {
		_, err := cache.list(h)
		require.NoError(t, err)
		testenv.IP(t, netns, "link set "+name+" alias "+alias)
		links, err := cache.list(h)
		require.NoError(t, err)
		return slices.ContainsFunc(links, func(l netlink.Link) bool { return l.Attrs().Alias == alias })
	}
	require.True(t, seesAlias("busy", "unfollowed"))
	cache.outdate(true)
	require.False(t, seesAlias("busy", "followed"), "the event has not arrived")
	require.True(t, seesAlias("idle", "down"))
	cache.outdate(false)
	require.True(t, seesAlias("busy", "lost"))
}
