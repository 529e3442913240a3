// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// A neighbour's kernel accepts the announcements and replaces the MAC address that it cached for a previous link.
func TestAnnounce(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	peer := f.host.Link(dev.Peer)
	require.NoError(t, f.host.LinkSetUp(peer))
	index := peer.Attrs().Index
	for _, a := range []string{"192.0.2.99/24", "2001:db8::99/64"} {
		require.NoError(t, f.host.AddrAdd(peer, &netlink.Addr{IPNet: netipx.PrefixIPNet(netip.MustParsePrefix(a))}))
	}
	config, err := types.ParseDeviceConfig([]byte(`{"podIfName": "net1", "addresses": ["192.0.2.10/24", "2001:db8::10/64"]}`))
	require.NoError(t, err)
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	stale := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	makeStale := func() {
		for _, a := range config.InPod().Addresses {
			require.NoError(t,
				f.host.NeighSet(&netlink.Neigh{LinkIndex: index, IP: a.Addr().AsSlice(), HardwareAddr: stale,
					State: netlink.NUD_STALE}))
		}
	}

	makeStale()
	a := NewAnnouncer(slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	a.Announce(att, types.DeviceConfig{})
	a.Announce(att, config)
	for range 1 + len(announceIntervals) {
		for _, addr := range config.InPod().Addresses {
			require.Eventually(t, func() bool { return f.host.CachedMAC(index, addr.Addr().String()) == att.MAC },
				10*time.Second, 10*time.Millisecond, "%s", addr)
		}
		makeStale()
	}
	// A link that is gone is not announced again.
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	a.Announce(att, config)
	gone := *att
	gone.NetNS = "/no/such/path"
	a.Announce(&gone, config)
	cancel()
	require.NoError(t, <-done)
	require.Empty(t,
		a.send([]*announcement{{netns: "/no/such/path"}, {netns: f.pod.Path, index: att.IfIndex, mac: stale,
			addrs: config.InPod().Addresses}}))
}

// Sending an announcement needs a capability that nothing else in the agent needs.
func TestSendAnnouncement(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	config := podtest.WithAddresses(false)
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	mac, err := net.ParseMAC(att.MAC)
	require.NoError(t, err)
	require.NoError(t,
		(&announcement{netns: f.pod.Path, index: att.IfIndex, mac: mac,
			addrs: config.InPod().Addresses}).send(slog.New(slog.DiscardHandler)))
}

// The announcer waits for a carrier, because frames sent without one are lost. It gives up at the deadline.
func TestAnnounceWaitsForCarrier(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	att, err := f.Attach(f.ctx, f.pod.Path, dev, podtest.WithAddresses(false))
	require.NoError(t, err)
	mac, err := net.ParseMAC(att.MAC)
	require.NoError(t, err)
	a := NewAnnouncer(slog.New(slog.DiscardHandler))
	now := time.Now()
	waits := &announcement{netns: f.pod.Path, index: att.IfIndex, mac: mac,
		addrs: podtest.WithAddresses(false).InPod().Addresses, due: now, carrierDeadline: now.Add(time.Hour)}
	givenUp := *waits
	givenUp.carrierDeadline = now
	require.Equal(t, []*announcement{waits}, a.send([]*announcement{waits, &givenUp}))
	require.Zero(t, waits.sent)
	require.True(t, waits.due.After(now))
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	require.Eventually(t, func() bool {
		waits.due = now
		return len(a.send([]*announcement{waits})) == 1 && waits.sent == 1
	}, 10*time.Second, 10*time.Millisecond)
}
