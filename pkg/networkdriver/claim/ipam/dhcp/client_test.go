// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var (
	serverMAC   = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	nodeAddress = netip.MustParseAddr("192.0.2.200")
)

func newRow(useRoutes bool) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName: "vf", PodUID: "pod", Attachment: &types.Attachment{IfName: "net1"},
		Config: types.DeviceConfig{Network: "lan",
			Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{UseRoutes: useRoutes}}},
	}
}

// server is a DHCP server behind a fake socket.
type server struct {
	// answer edits a valid reply, and returns false to drop it.
	answer func(reply *dhcpv4.DHCPv4) bool
	// requests describes each request and its destination.
	requests []string
	replies  []*packet.Frame
	// identified is true if the last request had a client identifier.
	identified bool
}

func validReply(kind dhcpv4.MessageType) *dhcpv4.DHCPv4 {
	return &dhcpv4.DHCPv4{OpCode: dhcpv4.OpcodeBootReply, YourIPAddr: net.IP{192, 0, 2, 50},
		Options: dhcpv4.OptionsFromList(
			dhcpv4.OptMessageType(kind), dhcpv4.OptServerIdentifier(net.IP{192, 0, 2, 1}),
			dhcpv4.OptSubnetMask(net.CIDRMask(24, 32)), dhcpv4.OptIPAddressLeaseTime(2*time.Minute),
			dhcpv4.OptRouter(net.IP{192, 0, 2, 1}))}
}

func frameOf(message []byte) *packet.Frame {
	end := netip.MustParseAddrPort("192.0.2.1:68")
	return &packet.Frame{From: serverMAC, Payload: packet.UDP(end, end, message)}
}

func (s *server) Send(to net.HardwareAddr, payload []byte) error {
	request, err := dhcpv4.FromBytes(payload[messageOffset:])
	if err != nil {
		return err
	}
	s.requests = append(s.requests, fmt.Sprint(request.MessageType(), " ", to))
	s.identified = request.Options.Has(dhcpv4.OptionClientIdentifier)
	reply := validReply(dhcpv4.MessageTypeAck)
	if request.MessageType() == dhcpv4.MessageTypeDiscover {
		reply = validReply(dhcpv4.MessageTypeOffer)
	}
	if s.answer(reply) {
		s.replies = append(s.replies, frameOf(reply.ToBytes()))
	}
	return nil
}

func (s *server) Receive(ctx context.Context, deadline time.Time) (frame *packet.Frame, _ error) {
	if len(s.replies) == 0 {
		concurrency.Sleep(ctx, time.Until(deadline))
		return nil, ctx.Err()
	}
	frame = s.replies[0]
	s.replies = s.replies[1:]
	return frame, nil
}

func (s *server) Close() {}

func (s *server) client() *Client {
	return &Client{
		log: slog.New(slog.DiscardHandler),
		begin: func(*tables.DRAAllocation) (*transaction, error) {
			return &transaction{conn: s, index: 3, mtu: 1500, client: "pod/vf", began: time.Now()}, nil
		},
		nodeAddresses: func() ([]netip.Prefix, error) { return []netip.Prefix{netip.PrefixFrom(nodeAddress, 24)}, nil },
	}
}

func answerWith(changes ...dhcpv4.Modifier) *server {
	return &server{answer: func(reply *dhcpv4.DHCPv4) bool {
		for _, change := range changes {
			change(reply)
		}
		return true
	}}
}

func refuse(reply *dhcpv4.DHCPv4) {
	if reply.MessageType() == dhcpv4.MessageTypeAck {
		reply.UpdateOption(dhcpv4.OptMessageType(dhcpv4.MessageTypeNak))
		reply.UpdateOption(dhcpv4.OptMessage("no\nmore"))
	}
}

func TestStepSaysWhyItHasNoLease(t *testing.T) {
	for want, s := range map[string]*server{
		"network lan: get a lease for interface net1: no DHCP server answered": {
			answer: func(*dhcpv4.DHCPv4) bool { return false },
		},
		"offered 192.0.2.50/24 but did not confirm it": {
			answer: func(r *dhcpv4.DHCPv4) bool { return r.MessageType() == dhcpv4.MessageTypeOffer },
		},
		`refused the address 192.0.2.50 with the message "no\nmore"`: answerWith(refuse),

		"no DHCP server answered":      answerWith(dhcpv4.WithTransactionID(dhcpv4.TransactionID{1})),
		"no valid server identifier":   answerWith(dhcpv4.WithoutOption(dhcpv4.OptionServerIdentifier)),
		"subnet mask 128.0.0.0":        answerWith(dhcpv4.WithNetmask(net.CIDRMask(1, 32))),
		"subnet mask 255.0.255.0":      answerWith(dhcpv4.WithNetmask(net.IPMask{255, 0, 255, 0})),
		"127.0.0.1/24, which is not":   answerWith(dhcpv4.WithYourIP(net.IP{127, 0, 0, 1})),
		"192.0.2.255/24, which is not": answerWith(dhcpv4.WithYourIP(net.IP{192, 0, 2, 255})),
		"an address of the node":       answerWith(dhcpv4.WithYourIP(nodeAddress.AsSlice())),
		"a lease of 1s":                answerWith(dhcpv4.WithLeaseTime(1)),
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				require.ErrorContains(t, Step{s.client()}.Run(t.Context(), newRow(false), nil), want)
				require.Equal(t, acquireTimeout, time.Since(start))
				require.Less(t, len(s.requests), 80)
			})
		})
	}
}

func TestRoutesOfReply(t *testing.T) {
	routesOf := func(useRoutes bool, changes ...dhcpv4.Modifier) []types.Route {
		lease, err := answerWith(changes...).client().Acquire(t.Context(), newRow(useRoutes))
		require.NoError(t, err)
		return lease.Routes
	}
	require.Empty(t, routesOf(false))
	require.Equal(t,
		[]types.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.1"), Metric: 1003}},
		routesOf(true))
	require.Equal(t,
		[]types.Route{{To: netip.MustParsePrefix("10.16.0.0/12"), Via: netip.MustParseAddr("192.0.2.2"), Metric: 1003}},
		routesOf(true, dhcpv4.WithGeneric(dhcpv4.OptionClasslessStaticRoute, []byte{
			12, 10, 17, 192, 0, 2, 2, // has bits beyond the prefix length
			12, 10, 16, 192, 0, 2, 3, // the same destination
			8, 11, 192, 0, 2, 255, // the router is the broadcast address
			8, 12, 192, 0, 2, 50, // the router is the client
		})))
}

// oneDevice describes each change of its lease.
type oneDevice struct {
	row     *tables.DRAAllocation
	start   time.Time
	changes []string
}

// keep asks for each successor when it is due, as the allocation manager does.
func (d *oneDevice) keep(ctx context.Context, step Step) {
	for last := (time.Time{}); ctx.Err() == nil; {
		if held := d.row.Config.Lease(); held != nil && !concurrency.Sleep(ctx, time.Until(NextAttempt(held, last))) {
			return
		}
		last = time.Now()
		if lease, err := step.Successor(ctx, d.row); err == nil {
			d.setLease(lease)
			last = time.Time{}
		}
	}
}

func (d *oneDevice) setLease(lease *types.Lease) {
	d.row = d.row.With(func(r *tables.DRAAllocation) { r.Config = r.Config.WithLease(lease) })
	change := fmt.Sprint(time.Since(d.start).Truncate(time.Second), " none")
	if lease != nil {
		change = fmt.Sprint(time.Since(d.start).Truncate(time.Second), " ", lease.Address)
	}
	d.changes = append(d.changes, change)
}

func TestSuccessors(t *testing.T) {
	const first, unicast, broadcast = "0s 192.0.2.50/24", "REQUEST 02:00:00:00:00:01", "REQUEST ff:ff:ff:ff:ff:ff"
	for name, c := range map[string]struct {
		// answer is the server's behaviour at a time after the first lease.
		answer      func(after time.Duration, reply *dhcpv4.DHCPv4) bool
		changes     []string
		lastRequest string
	}{
		"a renewal changes the subnet": {
			func(_ time.Duration, r *dhcpv4.DHCPv4) bool { dhcpv4.WithNetmask(net.CIDRMask(16, 32))(r); return true },
			[]string{first, "1m0s 192.0.2.50/16", "2m0s 192.0.2.50/16"}, unicast,
		},
		"another server takes over": {
			func(_ time.Duration, r *dhcpv4.DHCPv4) bool {
				r.UpdateOption(dhcpv4.OptServerIdentifier(net.IP{192, 0, 2, 2}))
				return true
			},
			[]string{first, "1m45s 192.0.2.50/24"}, broadcast,
		},
		"the lease expires, and the server returns": {
			func(after time.Duration, _ *dhcpv4.DHCPv4) bool { return after > 130*time.Second },
			[]string{first, "2m0s none", "2m11s 192.0.2.50/24"}, broadcast,
		},
		"the server refuses the address": {
			func(_ time.Duration, r *dhcpv4.DHCPv4) bool {
				r.YourIPAddr[3] = 51
				if r.MessageType() == dhcpv4.MessageTypeOffer {
					return true
				}
				refuse(r)
				return true
			},
			[]string{first, "1m0s none"}, broadcast,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &oneDevice{row: newRow(false), start: time.Now()}
				s := &server{answer: func(r *dhcpv4.DHCPv4) bool {
					return len(d.changes) == 0 || c.answer(time.Since(d.start), r)
				}}
				// The client retries on whole seconds. A deadline at the same instant could cut an exchange in half.
				ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second+time.Second/2)
				defer cancel()
				d.keep(ctx, Step{s.client()})
				require.Equal(t, c.changes, d.changes)
				require.Equal(t, c.lastRequest, s.requests[len(s.requests)-1])
			})
		})
	}
}

func TestPauseAfterDecline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		row := newRow(false)
		step := Step{answerWith().client()}
		start := time.Now()
		require.NoError(t, step.Run(t.Context(), row, func(n *types.Network) error { row.Config.Joined = n; return nil }))
		require.NoError(t, step.Replace(t.Context(), row, func(*types.Network) error { return nil }))
		require.Equal(t, 10*time.Second, time.Since(start))
	})
}

// A server that follows RFC 2131 strictly knows a client either by its identifier or by its MAC address.
func TestRestoredLeaseKeepsItsIdentity(t *testing.T) {
	for _, byMAC := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			row := newRow(false)
			s := answerWith()
			lease, err := s.client().Acquire(t.Context(), row)
			require.NoError(t, err)
			row.Config = row.Config.WithLease(lease)
			row.Config.MAC = "02:00:5e:10:00:07"
			s.answer = func(r *dhcpv4.DHCPv4) bool {
				if s.identified == byMAC {
					refuse(r)
				}
				return true
			}
			renewed, err := Step{s.client()}.Successor(t.Context(), row)
			require.NoError(t, err)
			require.NotNil(t, renewed)
			require.Equal(t, byMAC, renewed.ByMAC)
		})
	}
}

func TestPreferredRouteOfLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		row := newRow(false)
		all := netip.MustParsePrefix("0.0.0.0/0")
		row.Config.Routes = []types.Route{{To: all, Preferred: true}}
		lease, err := acquire(t.Context(), answerWith().client(), row)
		require.NoError(t, err)
		require.Equal(t, []types.Route{{To: all, Via: netip.MustParseAddr("192.0.2.1"), Preferred: true}}, lease.Routes)

		noRouter := answerWith(dhcpv4.WithoutOption(dhcpv4.OptionRouter))
		_, err = acquire(t.Context(), noRouter.client(), row)
		require.ErrorContains(t, err, "sent no router for the claim's preferred route")
		row.Config.Routes[0].Via = netip.MustParseAddr("192.0.2.9")
		lease, err = acquire(t.Context(), noRouter.client(), row)
		require.NoError(t, err)
		require.Equal(t, row.Config.Routes, lease.Routes)
	})
}

// The pod answers other subnets through this router, also in a network that does not use the server's routes.
func TestLeaseNamesItsRouter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all, _ := net.ParseCIDR("0.0.0.0/0")
		for want, option := range map[netip.Addr]dhcpv4.Option{
			netip.MustParseAddr("192.0.2.7"): dhcpv4.OptRouter(net.IP{192, 0, 2, 7}),
			netip.MustParseAddr("192.0.2.9"): dhcpv4.OptClasslessStaticRoute(
				&dhcpv4.Route{Dest: all, Router: net.IP{192, 0, 2, 9}}),
			{}: dhcpv4.OptRouter(net.IP{224, 0, 0, 1}),
		} {
			lease, err := acquire(t.Context(), answerWith(dhcpv4.WithOption(option)).client(), newRow(false))
			require.NoError(t, err)
			require.Equal(t, want, lease.Router)
			require.Empty(t, lease.Routes)
		}
	})
}

// FuzzReply checks that any reply either is rejected or gives a lease that the journal and the kernel accept.
func FuzzReply(f *testing.F) {
	valid := validReply(dhcpv4.MessageTypeAck)
	f.Add(frameOf(valid.ToBytes()).Payload)
	valid.UpdateOption(dhcpv4.OptGeneric(dhcpv4.OptionClasslessStaticRoute,
		[]byte{0, 192, 0, 2, 1, 9, 10, 255, 0, 0, 0, 0}))
	valid.UpdateOption(dhcpv4.OptRenewTimeValue(time.Second))
	f.Add(frameOf(valid.ToBytes()).Payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		r := new(transaction).parse(&packet.Frame{From: serverMAC, Payload: payload})
		if r == nil {
			return
		}
		now := time.Now()
		lease, err := r.lease(now)
		if err != nil {
			return
		}
		require.NotContains(t, refusal(r, lease).Error(), "\n")
		require.True(t, lease.Address.Addr().IsGlobalUnicast())
		require.GreaterOrEqual(t, lease.Address.Bits(), minPrefixLen)
		require.WithinRange(t, lease.Renew, now.Add(minLeaseTime/2), lease.Rebind)
		require.WithinRange(t, lease.Expires, lease.Rebind.Add(1), now.Add(maxLeaseTime))
		lease.Routes = r.routes(lease.Address, 1)
		require.LessOrEqual(t, len(lease.Routes), maxRoutes)
		for _, route := range lease.Routes {
			require.True(t, route.To.IsValid() && route.To == route.To.Masked(), route)
			require.True(t, !route.Via.IsValid() || route.OnLink != lease.Address.Contains(route.Via), route)
		}
		require.NoError(t, newRow(true).Config.WithLease(lease).Check())
	})
}

func TestRenewalIsCheckedLikeAFirstLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		row := newRow(true)
		held, err := acquire(t.Context(), answerWith().client(), row)
		require.NoError(t, err)
		row.Config = row.Config.WithLease(held)
		renewed, err := Step{answerWith(dhcpv4.WithRouter(net.IP{192, 0, 2, 254})).client()}.Successor(t.Context(), row)
		require.NoError(t, err)
		require.Equal(t, "192.0.2.254", renewed.Routes[0].Via.String())

		wide := answerWith(dhcpv4.WithNetmask(net.CIDRMask(8, 32))).client()
		wide.clusterCIDRs = []netip.Prefix{netip.MustParsePrefix("192.168.0.0/16")}
		_, err = Step{wide}.Successor(t.Context(), row)
		require.ErrorIs(t, err, types.ErrUnusableRenewal)
		require.ErrorContains(t, err, "overlaps the cluster's range")
	})
}

func TestLeaseSaysWhatThePodLacks(t *testing.T) {
	lacks := func(useRoutes bool, change dhcpv4.Modifier) string {
		lease, err := answerWith(change).client().Acquire(t.Context(), newRow(useRoutes))
		require.NoError(t, err)
		return lease.NotApplied
	}
	require.Empty(t, lacks(false, dhcpv4.WithGeneric(dhcpv4.OptionInterfaceMTU, []byte{5, 220})))
	require.Contains(t, lacks(false, dhcpv4.WithGeneric(dhcpv4.OptionInterfaceMTU, []byte{5, 120})), "mtu to 1400")
	require.Empty(t, lacks(true, dhcpv4.WithNetmask(net.CIDRMask(32, 32))))
	require.Contains(t, lacks(false, dhcpv4.WithNetmask(net.CIDRMask(32, 32))), "dhcp.useRoutes")
	require.Contains(t, lacks(true, dhcpv4.WithGeneric(dhcpv4.OptionClasslessStaticRoute, []byte{8, 11, 192, 0, 2, 255})),
		"only 0 of the 1 routes")
}

func TestSilenceNamesAServerOnTheParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		row := newRow(false)
		s := &server{answer: func(*dhcpv4.DHCPv4) bool { return false }}
		row.Manager = types.DeviceManagerTypeMacvlan
		require.ErrorContains(t, Step{s.client()}.Run(t.Context(), row, nil), "must listen on a macvlan interface")
	})
}
