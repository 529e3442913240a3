// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package slaac

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func newStep() Step { return Step{slog.Default(), links.New(slog.Default(), links.Config{})} }

func rowIn(pod string) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{
			SLAAC: &types.SLAAC{InterfaceID: netip.MustParseAddr("::8001:2:3:4")},
		}},
		Attachment: &types.Attachment{NetNS: pod, IfName: "net1"},
	}
}

func TestRun(t *testing.T) {
	const address = "2001:db8:a:0:8001:2:3:4"
	router := netip.MustParseAddr("fe80::99")
	offer := []netip.Prefix{netip.MustParsePrefix("2001:db8:a::/64")}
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
			row := rowIn(pod)
			limit := timeout
			if c.want != nil {
				limit = 5 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			var saved *types.Advertised
			done := make(chan error)
			go func() {
				done <- newStep().Run(ctx, row, func(n *types.Network) error { saved = n.SLAAC.Advertised; return nil })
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
			require.ErrorIs(t, err, c.want)
			if err != nil {
				return
			}
			require.Equal(t, []netip.Addr{router}, saved.Routers())
			require.Len(t, saved.Addresses, 1)
			require.WithinDuration(t, time.Now().Add(time.Hour), saved.Addresses[0].Valid, 10*time.Minute)
			listener, err := testenv.InNetNS(pod, func() (net.Listener, error) { return net.Listen("tcp", "["+address+"]:80") })
			require.NoError(t, err)
			require.NoError(t, listener.Close())
		})
	}
}

// The forward delay is short here, so the kernel's second solicitation is made late instead.
func TestBehindSpanningTree(t *testing.T) {
	t.Parallel()
	pod, node := testenv.Segment(t)
	testenv.IP(t, pod, "link set net1 down", "token set ::8001:2:3:4 dev net1")
	_, err := testenv.InNetNS(pod, func() (any, error) {
		return nil, os.WriteFile("/proc/sys/net/ipv6/conf/net1/router_solicitation_interval", []byte("3600"), 0)
	})
	require.NoError(t, err)
	testenv.IP(t, node, "link set lan down", "link set lan name port",
		"link add name lan index 99 up type bridge forward_delay 200 stp_state 1", "link set port up master lan",
		"address add fe80::99/64 dev lan nodad")
	testenv.IP(t, pod, "link set net1 up")

	const icmpType, solicitation = packet.IPv6HeaderLen, 133
	router, err := packet.Open(node, 99, unix.ETH_P_IPV6, packet.Filter{icmpType: {solicitation}})
	require.NoError(t, err)
	defer router.Close()
	require.NoError(t, router.Join(net.HardwareAddr{0x33, 0x33, 0, 0, 0, 2}))
	ctx, cancel := context.WithCancel(t.Context())
	var answering sync.WaitGroup
	defer answering.Wait()
	defer cancel()
	answering.Go(func() {
		for ctx.Err() == nil {
			if frame, _ := router.Receive(ctx, time.Now().Add(time.Second)); frame != nil {
				testenv.AdvertiseRouter(t, node, "lan", netip.MustParseAddr("fe80::99"),
					netip.MustParsePrefix("2001:db8:a::/64"))
			}
		}
	})
	require.NoError(t, newStep().Run(ctx, rowIn(pod), func(*types.Network) error { return nil }))
}
