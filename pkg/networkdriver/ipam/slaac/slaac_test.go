// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package slaac

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestRun(t *testing.T) {
	const address = "2001:db8:a:0:8001:2:3:4"
	router, offer := netip.MustParseAddr("fe80::99"), []netip.Prefix{netip.MustParsePrefix("2001:db8:a::/64")}
	for name, c := range map[string]struct {
		advertisement *testenv.Advertisement
		isTaken       bool
		want          error
	}{
		"a router":          {advertisement: &testenv.Advertisement{Prefixes: offer}},
		"no router":         {want: errNoRouter},
		"no prefix":         {advertisement: &testenv.Advertisement{}, want: errNoAddress},
		"another host's ID": {advertisement: &testenv.Advertisement{Prefixes: offer}, isTaken: true, want: errNoAddress},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pod, peer := testenv.Segment(t)
			testenv.IP(t, pod, "token set ::8001:2:3:4 dev net1")
			testenv.IP(t, peer, "address add fe80::99/64 dev lan nodad")
			if c.isTaken {
				testenv.IP(t, peer, "address add "+address+"/64 dev lan nodad")
			}
			row := &tables.DRAAllocation{
				Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{
					SLAAC: &types.SLAAC{InterfaceID: netip.MustParseAddr("::8001:2:3:4")},
				}},
				Attachment: &types.Attachment{NetNS: pod, IfName: "net1"},
			}
			limit := timeout
			if c.want != nil {
				limit = 5 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			var saved *types.Advertised
			done := make(chan error)
			go func() {
				done <- Step{slog.Default()}.Run(ctx, row, func(n *types.Network) error { saved = n.SLAAC.Advertised; return nil })
			}()
			var err error
			for isRunning := true; isRunning; {
				select {
				case err = <-done:
					isRunning = false
				case <-time.After(100 * time.Millisecond):
					if c.advertisement != nil {
						c.advertisement.Send(t, peer, "lan", router)
					}
				}
			}
			if require.ErrorIs(t, err, c.want); err != nil {
				return
			}
			require.Equal(t, []netip.Addr{router}, saved.Routers)
			require.Len(t, saved.Addresses, 1)
			require.WithinDuration(t, time.Now().Add(time.Hour), saved.Addresses[0].Valid, 10*time.Minute)
			listener, err := testenv.InNetNS(pod, func() (net.Listener, error) { return net.Listen("tcp", "["+address+"]:80") })
			require.NoError(t, err)
			require.NoError(t, listener.Close())
		})
	}
}
