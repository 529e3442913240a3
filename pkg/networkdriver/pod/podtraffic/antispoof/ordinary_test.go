// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestOrdinarySockets")
	seeds     = flag.Uint64("cases", 12, "the number of seeds of TestOrdinarySockets")
)

// TestOrdinarySockets checks that TCP, UDP, ping and multicast work with the rules wherever they work without them. A
// seed chooses the pod's networks. Each has a client, and a router connects them. Package links attaches the devices,
// and the leases are made up.
func TestOrdinarySockets(t *testing.T) {
	testenv.Privileged(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, seed)
			s.filter()
			all := s.exchanges()
			var failed []*exchange
			// On a busy machine, nothing may answer in time at first.
			require.Eventually(t, func() bool {
				failed = failing(all, 200*time.Millisecond)
				return len(failed) < len(all)
			}, time.Minute, time.Millisecond, "nothing works")

			for _, row := range s.rows {
				require.NoError(t, firewall.Kernel{}.RemoveSources(s.pod, row.DeviceName))
			}
			s.forgetNeighbors()
			hopeless := failing(failed, 200*time.Millisecond)
			suspects := slices.DeleteFunc(failed, func(e *exchange) bool { return slices.Contains(hopeless, e) })
			s.filter()
			s.forgetNeighbors()
			for _, e := range failing(suspects, 5*time.Second) { // The machine may only have been slow.
				t.Errorf("%s works only without the rules", e.name)
			}
			t.Logf("%d of %d exchanges work", len(all)-len(hopeless), len(all))
		})
	}
}

// site has a pod, its node, and for each of its networks a segment with a client. The node is also the router.
type site struct {
	t         *testing.T
	random    *rand.Rand
	mover     *links.Mover
	node, pod string
	router    string
	clients   []string
	rows      []*tables.DRAAllocation
}

func oneOf[T any](s *site, choices ...T) T { return choices[s.random.IntN(len(choices))] }

// namespace returns one whose addresses work at once.
func (s *site) namespace(sysctls ...string) string {
	netns := testenv.NetNS(s.t)
	_, err := testenv.InNetNS(netns, func() (_ any, err error) {
		for _, setting := range append(sysctls, "ipv6/conf/default/accept_dad=0", "ipv4/conf/all/rp_filter=0",
			"ipv4/conf/default/rp_filter=0", "ipv4/conf/all/arp_announce=0", "ipv4/conf/default/arp_announce=0") {
			name, value, _ := strings.Cut(setting, "=")
			if err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0); err != nil {
				return nil, err
			}
		}
		return nil, nil
	})
	require.NoError(s.t, err)
	testenv.IP(s.t, netns, "link set lo up")
	return netns
}

func newSite(t *testing.T, seed uint64) *site {
	s := &site{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	s.node = s.namespace()
	s.router = s.namespace("ipv4/ip_forward=1", "ipv6/conf/all/forwarding=1")
	s.pod = s.namespace(oneOf(s, nil, nil, nil, []string{"ipv6/conf/default/use_tempaddr=2"})...)
	s.mover = links.New(slog.New(slog.DiscardHandler), links.Config{HostNetNS: s.node, Sysfs: t.TempDir()})
	testenv.IP(t, s.node, "link add name pod up type veth peer name eth0 netns "+s.pod)
	testenv.IP(t, s.pod, "link set eth0 up", "address add 10.244.0.5/24 dev eth0", "address add fd00:244::5/64 dev eth0",
		"route add default via 10.244.0.1")
	for n := range oneOf(s, 1, 2, 2) {
		s.addNetwork(n)
	}
	return s
}

func hostIn(segment, host int) (v4, v6 netip.Prefix) {
	return prefix(fmt.Sprintf("192.168.%d.%d/24", segment, host)), prefix(fmt.Sprintf("fd00:%d::%d/64", segment+1, host))
}

type preparedLink struct {
	types.Device
	id nic.Identity
}

func (d preparedLink) Link() nic.Identity { return d.id }
func (d preparedLink) IfName() string     { return d.id.Alias }

func (d preparedLink) KernelIfName() string { return d.id.Alias }
func (preparedLink) HostState() nic.State   { return nic.State{} }

func (s *site) addNetwork(n int) {
	t := s.t
	name := fmt.Sprint("net", n)
	client := s.namespace("ipv6/conf/default/accept_ra=0")
	s.clients = append(s.clients, client)
	router4, router6 := hostIn(n, 1)
	client4, client6 := hostIn(n, 9)
	testenv.IP(t, s.router, "link add name "+name+" up type bridge mcast_snooping 0",
		fmt.Sprintf("link add name client%d up master %s type veth peer name lan netns %s", n, name, client),
		fmt.Sprintf("link add name cable%d master %s type veth peer name nic%[1]d netns %[3]s", n, name, s.node),
		fmt.Sprint("address add ", router4, " dev ", name), fmt.Sprint("address add ", router6, " dev ", name),
		"address add fe80::1/64 dev "+name)
	testenv.IP(t, client, "link set lan up", fmt.Sprint("address add ", client4, " dev lan"),
		fmt.Sprint("address add ", client6, " dev lan"), fmt.Sprint("route add default via ", router4.Addr()),
		fmt.Sprint("route add default via ", router6.Addr()))
	plug := func() { testenv.IP(t, s.router, fmt.Sprintf("link set cable%d up", n)) }
	hasCarrier := oneOf(s, true, false)
	if hasCarrier {
		plug()
	}

	kind := oneOf(s, "veth", "macvlan", "ipvlan")
	link := fmt.Sprint("nic", n)
	if kind != "veth" {
		testenv.IP(t, s.node, "link set "+link+" up")
		if testenv.Command(t, s.node, "ip", "link", "add", "link", link, "name", name, "type", kind).Run() != nil {
			kind = "macvlan" // The kernel lacks ipvlan.
			testenv.IP(t, s.node, "link add link "+link+" name "+name+" type macvlan")
		}
		link = name
	}
	testenv.IP(t, s.node, "link set "+link+" alias "+name)
	row := &tables.DRAAllocation{
		DeviceName: name, Pool: name, PodUID: "pod", PreparedDevice: preparedLink{id: nic.Identity{Kind: kind, Alias: name}},
		Config: s.config(n),
	}
	s.rows = append(s.rows, row)
	s.attach(row)
	if row.Config.UsesDHCP() {
		s.filter()
		own4, _ := hostIn(n, 5)
		row.Config = row.Config.WithLease(&types.Lease{Address: own4, Router: router4.Addr(), Expires: time.Now().Add(time.Hour)})
		require.NoError(t, s.mover.ApplyLease(row.Attachment, row.Config))
	}
	s.filter()
	t.Logf("%s is a %s, with a carrier at its start: %t, %+v, %+v", name, kind, hasCarrier, row.Config, row.Config.Joined)

	// The kernel makes the remaining addresses after the rules are in place.
	plug()
	advertises := row.Config.InterfaceSysctlIPv6["accept_ra"] != ""
	require.Eventually(t, func() bool {
		if advertises {
			testenv.AdvertiseRouter(t, s.router, name, ip("fe80::1"), router6.Masked())
		}
		addresses := testenv.IP(t, s.pod, "address show "+name)
		return strings.Contains(addresses, "fe80::") && strings.Contains(addresses, "mngtmpaddr") == advertises &&
			!strings.Contains(addresses, "tentative")
	}, time.Minute, 20*time.Millisecond)
	if advertises { // The agent's scan finds the learned address, but no link-local one.
		s.attach(row)
	}
}

func (s *site) config(n int) types.DeviceConfig {
	own4, own6 := hostIn(n, 5)
	router4, router6 := hostIn(n, 1)
	config := types.DeviceConfig{
		PodIfName: fmt.Sprint("net", n), Network: fmt.Sprint("net", n), Joined: &types.Network{},
		InterfaceSysctlIPv4: oneOf(s, nil, map[string]string{"arp_announce": "0"}, map[string]string{"arp_ignore": "1"}),
		InterfaceSysctlIPv6: oneOf(s, nil, map[string]string{"accept_ra": "2"}, map[string]string{"hop_limit": "255"},
			map[string]string{"accept_ra": "2", "use_tempaddr": "2"}, map[string]string{"accept_ra": "2", "addr_gen_mode": "3"}),
	}
	addresses := oneOf(s, []netip.Prefix{own4}, []netip.Prefix{own6}, []netip.Prefix{own4, own6})
	switch oneOf(s, "subnet", "gateway", "DHCP", "DHCP", "inline") {
	case "subnet":
		config.Joined.Addresses = addresses
	case "gateway":
		config.Joined.Addresses = addresses
		config.Joined.PolicyRouting = true
		for _, a := range addresses {
			route := types.Route{To: prefix("0.0.0.0/0"), Via: router4.Addr()}
			if a.Addr().Is6() {
				route = types.Route{To: prefix("::/0"), Via: router6.Addr()}
			}
			config.Joined.Routes = append(config.Joined.Routes, route)
		}
	case "DHCP":
		config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	case "inline":
		config.Network = ""
		config.Joined = nil
		for _, a := range addresses {
			config.Addresses = append(config.Addresses, types.Address{Addr: a.Addr(), Bits: a.Bits()})
		}
	}
	return config
}

func (s *site) attach(row *tables.DRAAllocation) {
	found, err := s.mover.Attach(s.t.Context(), s.pod, row.PreparedDevice, 0, row.Config, nil)
	require.NoError(s.t, err)
	row.Attachment = found
}

// filter installs the rules where the agent would: in an interface that has none, or whose rows have changed.
func (s *site) filter() {
	f := newFixture(s.t).Filter
	for _, i := range podinterface.Of(s.rows) {
		hasRules, err := firewall.Kernel{}.HasSources(s.pod, i.ID())
		require.NoError(s.t, err)
		i.Stored().Spoofing, err = f.update(i, s.rows, !hasRules)
		require.NoError(s.t, err)
	}
}

func (s *site) forgetNeighbors() {
	for _, netns := range append([]string{s.pod, s.router}, s.clients...) {
		testenv.IP(s.t, netns, "neighbor flush all")
	}
}

// exchanges returns what the pod and the clients can try with each other.
func (s *site) exchanges() (all []*exchange) {
	for n, row := range s.rows {
		name := row.Config.PodIfName
		addrs, err := testenv.InNetNS(s.pod, func() ([]net.Addr, error) {
			link, err := net.InterfaceByName(name)
			if err != nil {
				return nil, err
			}
			return link.Addrs()
		})
		require.NoError(s.t, err)
		for c, client := range s.clients {
			client4, client6 := hostIn(c, 9)
			for _, a := range addrs {
				own := endpoint{s.pod, name, prefix(a.String()).Addr()}
				peer := endpoint{client, "lan", client6.Addr()}
				if own.addr.Is4() {
					peer.addr = client4.Addr()
				}
				if c == n || !own.addr.IsLinkLocalUnicast() {
					all = slices.Concat(all, unicast(own, peer), unicast(peer, own))
				}
			}
		}
		for _, group := range []string{"224.0.0.251", "239.255.255.250", "ff02::fb", "ff05::c"} {
			all = append(all, multicast(endpoint{s.pod, name, ip(group)}, endpoint{s.clients[n], "lan", ip(group)})...)
		}
	}
	return all
}
