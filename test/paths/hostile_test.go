// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// exactRanges returns what the operator finds in the site.
func (s *site) exactRanges(t *testing.T) clusterranges.Exact {
	if s.cilium != nil {
		return s.cilium.exactRanges(t)
	}
	var exact clusterranges.Exact
	for _, f := range bothFamilies {
		exact.Pods = append(exact.Pods, f.prefix("10.244.1.0/24"), f.prefix("10.244.2.0/24"))
		exact.Services = append(exact.Services, f.prefix("10.96.0.0/16"))
		exact.Nodes = append(exact.Nodes, f.addr(ownNode), f.addr(otherNode))
	}
	return exact
}

func (f family) prefix(text string) netip.Prefix { return netip.MustParsePrefix(f.literal(text)) }

// foundRanges returns the list that the operator sends while the cluster has the scenario's network.
func (s *site) foundRanges(t *testing.T, of scenario) func() *clusterranges.List {
	networks := []v2alpha1.CiliumNetworkDriverNetwork{*of.network()}
	list := s.exactRanges(t).List(networks, []netip.Prefix{ipv4.prefix(lanSubnet), ipv6.prefix(lanSubnet)})
	list.Balancers = []netip.Addr{ipv4.addr(loadBalancer), ipv6.addr(loadBalancer)}
	if of.hasNoRanges {
		list = clusterranges.List{}
	}
	return func() *clusterranges.List { return &list }
}

// clusterPaths are those of a pod to other pods and to Services, and from other pods to it.
func clusterPaths(families ...family) (all []path) {
	for _, f := range families {
		for _, bound := range []bool{false, true} {
			for _, to := range []string{"10.244.1.9", "10.244.2.9", otherService} {
				all = append(all, path{f, "tcp", podAddress, bound, to, serverPort})
			}
		}
		all = append(all, path{f, "udp", "10.244.2.9", false, podAddress, plainPort},
			path{f, "tcp", podAddress, false, loadBalancer, serverPort})
	}
	return all
}

// hostileLAN is a network whose subnets, leases or advertisements are around the cluster's ranges.
type hostileLAN struct {
	scenario
	// advertisement is sent to the running pod, and no scan follows.
	advertisement *testenv.Advertisement
	// gained leads through the second network.
	gained []path
}

func hostileLANs(exact clusterranges.Exact) map[string]hostileLAN {
	var own [2][]netip.Prefix // The ranges of IPv4, and those of IPv6.
	for _, r := range append(exact.Pods, exact.Services...) {
		i := map[bool]int{true: 0, false: 1}[r.Addr().Is4()]
		own[i] = append(own[i], r)
	}
	base := scenario{kind: "macvlan", lanFamilies: bothFamilies, routing: subnetOnly}
	with := func(edit func(*v2alpha1.CiliumNetworkDriverNetworkSpec)) scenario {
		s := base
		s.edit = edit
		return s
	}
	toRemote := func(f family) path { return path{f, "tcp", podAddress, false, remoteHost, serverPort} }
	leased := base
	leased.dhcp = true
	leased.leasedRoutes = []string{"10.0.0.0/8", "10.128.0.0/9"}
	for _, r := range own[0] {
		leased.leasedRoutes = append(leased.leasedRoutes, r.String(), netip.PrefixFrom(r.Addr(), 25).String())
	}
	advertised := with(func(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) { spec.SLAAC = &v2alpha1.NetworkSLAAC{} })
	advertised.lanFamilies = []family{ipv4}
	return map[string]hostileLAN{
		"wide routes": {scenario: with(func(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) {
			spec.Routes = []v2alpha1.NetworkRoute{{To: "10.0.0.0/8"}, {To: "fd00::/8"}}
		}), gained: []path{toRemote(ipv4), toRemote(ipv6)}},
		"a subnet around the nodes and the cluster": {scenario: with(func(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) {
			spec.Subnets[0].CIDR, spec.Subnets[1].CIDR = "10.0.0.0/8", "fd00::/64"
		}), gained: []path{
			{ipv4, "tcp", podAddress, false, lanHost, serverPort}, {ipv6, "tcp", podAddress, false, lanHost, serverPort},
		}},
		"routes of a lease": {scenario: leased, gained: []path{toRemote(ipv4)}},
		"advertised routes and prefixes": {scenario: advertised, advertisement: &testenv.Advertisement{
			Prefixes: append(own[1], netip.MustParsePrefix("2001:db8:a::/64")),
			Routes:   clusterranges.ParsePrefixes([]string{"fd00::/48", "fd00::/64"}),
		}},
	}
}

func (h hostileLAN) start(t *testing.T, site *site) {
	h.plainPod = plainPod{overlay: site.overlay, families: bothFamilies, workload: "none"}
	h.scenario.start(t, site)
	if h.advertisement == nil {
		return
	}
	testenv.IP(t, site.hosts[lanHost], "address replace fe80::99/64 dev nic nodad")
	require.Eventually(t, func() bool {
		h.advertisement.Send(t, site.hosts[lanHost], "nic", netip.MustParseAddr("fe80::99"))
		return strings.Contains(testenv.IP(t, site.hosts[podAddress], "route show table all"), "fd00::/48 via fe80::99")
	}, time.Minute, 10*time.Millisecond)
}

func TestHostileLANTakesNothing(t *testing.T) {
	var sites []*site
	if *realCilium != "" {
		sites = append(sites, newCiliumSite(t))
	} else {
		sites = append(sites, newSite(t, false), newSite(t, true))
	}
	for _, site := range sites {
		site.ignoreAdvertisements(t)
		for name, lan := range hostileLANs(site.exactRanges(t)) {
			t.Run(fmt.Sprint(name, ", overlay ", site.overlay), func(t *testing.T) {
				lan.start(t, site)
				for _, p := range byClient(clusterPaths(bothFamilies...)) {
					if p.to == loadBalancer && p.family == ipv6 && lan.advertisement != nil {
						continue // The pod does not share the nodes' subnet in IPv6.
					}
					site.requirePaths(t, p)
				}
				for _, p := range lan.gained {
					require.Equal(t, p.family.addr(lan.lanAddress()), site.probe(t, p), "%+v", p)
				}
			})
			t.Run(fmt.Sprint(name, ", overlay ", site.overlay, ", without ranges"), func(t *testing.T) {
				lan.hasNoRanges = true
				lan.start(t, site)
				f := map[bool]family{false: ipv4, true: ipv6}[lan.advertisement != nil]
				route := testenv.IP(t, site.hosts[podAddress], f.of("route get "+otherService))
				require.Contains(t, route, "dev lan", "the network must be hostile")
			})
		}
	}
}

// ignoreAdvertisements keeps the hostile router from the nodes, which are not under test.
func (s *site) ignoreAdvertisements(t *testing.T) {
	for _, node := range []string{ownNode, otherNode} {
		feed(t, s.hosts[node], "echo 0 >/proc/sys/net/ipv6/conf/"+s.nic+"/accept_ra", "sh")
	}
}

// Cilium's default pool is all of 10.0.0.0/8, but only the ranges that nodes have are the cluster's.
func TestNetworkInsideCiliumsDefaultPool(t *testing.T) {
	if *realCilium != "tunnel" {
		t.Skip("this needs -cilium tunnel")
	}
	site := newCiliumSiteWith(t, "ipam: {operator: {clusterPoolIPv4PodCIDRList: [10.0.0.0/8]}}")
	testenv.IP(t, site.hosts[lanHost], "address add 10.1.0.2/24 dev nic")
	s := scenario{plainPod: plainPod{families: bothFamilies, workload: "none"}, kind: "macvlan", lanFamilies: []family{ipv4}}
	for _, route := range []v2alpha1.NetworkRoute{{To: "10.0.0.0/8"}, {To: "0.0.0.0/0", Preferred: true}} {
		t.Run(route.To, func(t *testing.T) {
			s.edit = func(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) {
				spec.Subnets = []v2alpha1.NetworkSubnet{{CIDR: "10.1.0.0/24", Gateway: "10.1.0.2"}}
				spec.Routes = []v2alpha1.NetworkRoute{route}
			}
			require.Empty(t, site.exactRanges(t).Overlaps(&s.network().Spec))
			s.start(t, site)
			require.True(t, ipv4.prefix("10.0.0.0/23").Contains(ipv4.addr("10.244.2.9")))
			site.requirePaths(t, slices.DeleteFunc(clusterPaths(ipv4), func(p path) bool { return p.to == loadBalancer })...)
			seen := site.probe(t, path{ipv4, "tcp", podAddress, false, "10.1.0.2", serverPort})
			require.True(t, ipv4.prefix("10.1.0.0/24").Contains(seen), seen)
		})
	}
}
