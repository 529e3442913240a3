// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/slaac"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The generated prefixes and routes overlap, and each is the most specific one for some destination.
const (
	offeredPrefixes = "2001:db8:b::/64 2001:db8:c::/64 2001:db8:c::/56 fd12::/64"
	offeredRoutes   = "::/0 2000::/3 2001:db8::/32 2001:db8:c::/48 2001:db8:a::/64 fd12::/64 64:ff9b::/96 fd12::6/127"
	destinations    = "2001:db8:a::9 2001:db8:b::9 2001:db8:c::9 2001:db8:c:1::9 2001:db8:c:100::9 2001:db8:ffff::9 " +
		"fd12::7 fd12::9 fd13::9 64:ff9b::9 3fff::9"
	// offeringRouters is more than a pod copies.
	offeringRouters = routing.MaxRouters + 1
)

// randomAdvertisements returns one for each router. The first gives the pod slaacAddress.
func randomAdvertisements(r *rand.Rand) []testenv.Advertisement {
	lifetime := func() uint32 { return []uint32{0, 600, 86400, math.MaxUint32}[r.IntN(4)] }
	isOneIn := func(n int) bool { return r.IntN(n) == 0 }
	all := make([]testenv.Advertisement, offeringRouters)
	all[0].PrefixOptions = []testenv.PrefixOption{{
		Prefix: prefixList("2001:db8:a::/64")[0], IsOnLink: isOneIn(2), IsAutonomous: true, Valid: 600, Preferred: 600,
	}}
	for i := range all {
		a := &all[i]
		a.IsNoDefault = isOneIn(3)
		a.Preference = r.IntN(3) - 1
		for _, p := range prefixesIn(offeredPrefixes) {
			if isOneIn(5) {
				valid := lifetime()
				a.PrefixOptions = append(a.PrefixOptions, testenv.PrefixOption{
					Prefix: p, IsOnLink: isOneIn(2), IsAutonomous: isOneIn(2),
					Valid: valid, Preferred: min(valid, lifetime()),
				})
			}
		}
		for _, p := range prefixesIn(offeredRoutes) {
			if isOneIn(5) {
				a.RouteOptions = append(a.RouteOptions,
					testenv.RouteOption{Prefix: p, Preference: r.IntN(3) - 1, Lifetime: lifetime()})
			}
		}
	}
	return all
}

// twoHosts is a LAN with a pod and a plain Linux host.
type twoHosts struct {
	*lanFixture
	plain  *podtest.NS
	config types.DeviceConfig
	// marks counts the advertisements that show that the earlier ones have arrived.
	marks int
}

func setupTwoHosts(t *testing.T, s types.SLAAC) *twoHosts {
	f := &twoHosts{lanFixture: setupLAN(t), plain: podtest.NewNS(t), config: withSLAAC(s)}
	f.listCluster("fd00::/16")
	f.host.SetSysctl("ipv6/conf/nic/accept_ra", "0")
	f.plain.SetSysctl("ipv6/conf/default/accept_dad", "0")
	f.plain.SetSysctl("ipv6/conf/default/accept_ra_rt_info_max_plen", "128")
	// The manual states that a pod ignores wider routes.
	f.plain.SetSysctl("ipv6/conf/default/accept_ra_rt_info_min_plen", "32")
	f.host.IP("link add link nic name net1 netns " + f.plain.Path + " type macvlan mode bridge")
	f.plain.IP("link set net1 up")
	var commands []string
	for i := range offeringRouters + 1 {
		commands = append(commands, fmt.Sprintf("address add %s/64 dev lan nodad", routerAddress(i)))
	}
	f.neighbor.IP(commands...)
	return f
}

func routerAddress(i int) netip.Addr { return netip.MustParseAddr(fmt.Sprint("fe80::a", i)) }

// send sends each advertisement once, and waits until both hosts have heard them.
func (f *twoHosts) send(all []testenv.Advertisement) {
	f.awaitMark()
	for i, a := range all {
		a.Send(f.tb, f.neighbor.Path, "lan", routerAddress(i))
	}
	f.awaitMark()
}

func (f *twoHosts) awaitMark() {
	f.marks++
	to := fmt.Sprintf("fd99:%d::", f.marks)
	from := routerAddress(offeringRouters)
	mark := testenv.Advertisement{Routes: prefixList(to + "/64"), IsNoDefault: true}
	require.Eventually(f.tb, func() bool {
		mark.Send(f.tb, f.neighbor.Path, "lan", from)
		return !slices.ContainsFunc([]*podtest.NS{f.plain, f.pod}, func(ns *podtest.NS) bool {
			hop, _ := nextHop(ns, to, "")
			return hop != from.String()
		})
	}, time.Minute, 5*time.Millisecond)
}

const onLink, notOnLAN = "on the link", "not on the LAN"

// nextHop returns a router's address, onLink or notOnLAN.
func nextHop(ns *podtest.NS, to, from string) (hop string, isDefaultRoute bool) {
	routes, err := ns.RouteGetWithOptions(net.ParseIP(to),
		&netlink.RouteGetOptions{SrcAddr: net.ParseIP(from), FIBMatch: true})
	if errors.Is(err, unix.ENETUNREACH) {
		return notOnLAN, false
	}
	require.NoError(ns.TB, err)
	switch r := routes[0]; {
	case r.LinkIndex != ns.Link("net1").Attrs().Index:
		return notOnLAN, false
	case r.Gw == nil:
		return onLink, false
	default:
		return r.Gw.String(), routing.IsDefault(r)
	}
}

// learnAndMove lets the interface hear the advertisements in a temporary network namespace, as Prepare does, and then
// attaches it to the pod.
func (f *twoHosts) learnAndMove(all []testenv.Advertisement) {
	pod := f.pod
	f.pod = podtest.NewNS(f.tb)
	f.pod.SetSysctl("ipv6/conf/default/accept_dad", "0")
	f.attach("macvlan", f.config)
	f.send(all)
	row := &tables.DRAAllocation{Config: f.config, Attachment: f.attached}
	row.Attachment.NetNS = f.pod.Path
	step := slaac.Step{Logger: slog.New(slog.DiscardHandler), Links: f.Mover}
	require.NoError(f.tb, step.Run(f.ctx, row, func(n *types.Network) error {
		f.config.Joined = n
		return nil
	}))
	require.NoError(f.tb, f.Detach(f.ctx, f.pod.Path, f.dev))
	f.pod = pod
	var err error
	f.attached, err = f.Attach(f.ctx, f.pod.Path, f.dev, f.config)
	require.NoError(f.tb, err)
	f.attached.NetNS = f.pod.Path
}

// scan does what the agent's periodic scan does.
func (f *twoHosts) scan() {
	if outdated, found := errors.AsType[device.RepairableDrift](f.RouteDrift(f.dev, f.attached)); found {
		require.NoError(f.tb, outdated.Repair(f.ctx))
	}
	require.NoError(f.tb, f.RouteDrift(f.dev, f.attached))
}

// requireSameHops tries each address of the pod's interface, and a socket without an address.
func (f *twoHosts) requireSameHops(when string) {
	f.tb.Helper()
	addrs, err := f.pod.AddrList(f.pod.Link("net1"), netlink.FAMILY_V6)
	require.NoError(f.tb, err)
	sources := []string{""}
	for _, a := range addrs {
		if a.IP.IsGlobalUnicast() {
			sources = append(sources, a.IP.String())
		}
	}
	require.Contains(f.tb, sources, slaacAddress)
	for to := range strings.FieldsSeq(destinations) {
		for _, from := range sources {
			want, isDefaultRoute := nextHop(f.plain, to, "")
			if isDefaultRoute && from == "" && !f.config.SLAAC().DefaultRoute {
				want = notOnLAN
			}
			if got, _ := nextHop(f.pod, to, from); got != want {
				f.tb.Fatalf("%s, the next hop to %s from %q is %s instead of %s\nhost:\n%s\npod:\n%s", when, to, from,
					got, want, f.plain.IP("route show table all"), f.pod.IP("route show table all"))
			}
		}
	}
}

func TestSLAACChoosesLikeAPlainHost(t *testing.T) {
	const seeds, changes = 24, 3
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 0))
			f := setupTwoHosts(t, types.SLAAC{DefaultRoute: seed%2 == 1})
			first := randomAdvertisements(r)
			f.learnAndMove(first)
			f.requireSameHops("after the move")
			f.send(first)
			f.scan()
			f.requireSameHops("after the routers have answered")
			for n := range changes {
				f.send(randomAdvertisements(r))
				f.scan()
				f.requireSameHops(fmt.Sprint("after change ", n+1))
			}
		})
	}
}

func TestRoutesOfASilentRouterLastUntilTheyExpire(t *testing.T) {
	f := setupTwoHosts(t, types.SLAAC{})
	main := testenv.Advertisement{Preference: 1, Prefixes: prefixList("2001:db8:a::/64")}
	spare := testenv.Advertisement{Preference: -1}
	f.learnAndMove([]testenv.Advertisement{spare, main})
	f.send([]testenv.Advertisement{spare})
	f.scan()
	f.requireSameHops("after only the spare router has answered")

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, f.dev))
	for i := range f.config.SLAAC().Advertised.Routes {
		f.config.SLAAC().Advertised.Routes[i].Valid = time.Now().Add(2 * time.Second)
	}
	_, err := f.Attach(f.ctx, f.pod.Path, f.dev, f.config)
	require.NoError(t, err)
	f.send([]testenv.Advertisement{spare})
	require.Eventually(t, func() bool {
		if outdated, found := errors.AsType[device.RepairableDrift](f.RouteDrift(f.dev, f.attached)); found {
			_ = outdated.Repair(f.ctx) // The next hop shows whether it has worked.
		}
		hop, _ := nextHop(f.pod, farAway, slaacAddress)
		return hop == routerAddress(0).String()
	}, time.Minute, 100*time.Millisecond)
}
