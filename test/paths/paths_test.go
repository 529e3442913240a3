// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"flag"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var (
	cases     = flag.Uint64("cases", 60, "The number of seeds")
	firstSeed = flag.Uint64("seed", 1, "The first seed")
	modules   = flag.Bool("modules", false, "Generate cases that need ipvlan or a VRF")
	patience  = flag.Duration("patience", 20*time.Second, "How long a working path may take to answer")
)

// A pod keeps its path in the exception socketBalancer, but the server sees its LAN address.
const fullTunnel, socketBalancer = "VPN sidecars with a full tunnel", "Cluster IPs with Cilium's socket load balancer"

// exceptions recognizes the paths that a pod loses, by their names in the manual. seen is the client's address as the
// server saw it without the second network.
var exceptions = map[string]func(s scenario, p path, seen netip.Addr) bool{
	"Some UDP servers": func(s scenario, p path, seen netip.Addr) bool {
		return p.port%1000 == plainPort && (s.routesToLAN(p.family, seen) || s.lacksRoute(p.family, seen))
	},
	"LoadBalancer addresses with Multus": func(s scenario, p path, _ netip.Addr) bool {
		return p.to == loadBalancer && s.cni() != nil && !s.keepsBalancer && s.routesToLAN(p.family, p.family.addr(p.to))
	},
	fullTunnel: func(s scenario, p path, seen netip.Addr) bool {
		peer := seen
		if p.from == podAddress {
			peer = p.family.addr(p.to)
		}
		return s.hasFullTunnel() && (p.from != podAddress || p.bound || p.to == loadBalancer) && s.routesToLAN(p.family, peer)
	},
	"Default routes from Multus": func(s scenario, p path, _ netip.Addr) bool {
		isMultipath := s.routing == convertedRoute && p.family == ipv6 && p.to == remoteHost &&
			slices.Contains(s.lanFamilies, ipv6)
		return p.from == podAddress && !p.bound && (isMultipath || s.lacksRoute(p.family, p.family.addr(p.to)))
	},
}

// routesToLAN reports whether a socket without a source address is meant to use the second network.
func (s scenario) routesToLAN(f family, to netip.Addr) bool {
	switch {
	case !slices.Contains(s.lanFamilies, f) || s.routing == vrf || s.routing == sbr || clusterRanges().Contains(to):
		return false
	case to == f.addr(ownNode):
		return !strings.HasSuffix(s.kind, "vlan")
	}
	return to != f.addr(remoteHost) ||
		slices.Contains([]routing{remoteRoute, preferred, convertedRoute, multusDefault}, s.routing)
}

// lacksRoute reports whether Multus would remove the default route of IPv4, which the second network lacks. Without a
// route, IPv6 chooses a source address and tries again.
func (s scenario) lacksRoute(f family, to netip.Addr) bool {
	return s.routing == multusDefault && f == ipv4 && !slices.Contains(s.lanFamilies, f) && !clusterRanges().Contains(to)
}

// exception returns fullTunnel only for a path that has no other exception, because the test applies its remedy.
func (s scenario) exception(p path, seen netip.Addr) (found string) {
	for name, applies := range exceptions {
		if (found == "" || found == fullTunnel) && applies(s, p, seen) {
			found = name
		}
	}
	return found
}

// gainedPaths returns the paths to the pod's LAN address.
func (s scenario) gainedPaths() (all []path) {
	for _, f := range s.lanFamilies {
		clients := []string{lanHost, otherNode}
		leased := s.dhcp && f == ipv4 && s.cni() == nil
		// These default routes yield to the workload's more specific routes, such as wg-quick's for the home network.
		yields := leased || s.routing == preferred || s.routing == multusDefault
		if s.routing == remoteRoute || s.routing == sbr || s.routing == policyRouting && !leased ||
			yields && s.workload != wgQuick {
			clients = append(clients, remoteHost)
		}
		for _, client := range clients {
			if s.routing != vrf { // the servers are outside the VRF
				all = append(all, path{f, "tcp", client, false, s.lanAddress(), serverPort})
			}
		}
	}
	return all
}

// start starts the pod. attach runs before the workload.
func (p plainPod) start(t *testing.T, s *site, attach func(pod string)) {
	pod := s.newPod(t, 1, 5, p.families, fmt.Sprint("ipv4/conf/all/rp_filter=", p.rpFilter))
	s.hosts[podAddress] = pod
	attach(pod)
	testenv.IP(t, pod, "link add own up type veth peer name own-peer", "link set own-peer up")
	ip(t, pod, p.families, workloads[p.workload])
	if p.workload == gluetun && p.overlay { // it adds a rule for each subnet of the main table
		ip(t, pod, p.families, "rule add priority 98 to 10.244.1.0/24 lookup main")
	}
}

var nextHop = regexp.MustCompile(`(via|dev|mtu) \S+`)

// replyRoutes returns the next hops for packets from the address of eth0 that the workloads' routing affects.
func (p plainPod) replyRoutes(t *testing.T, s *site) []string {
	var lookups []string
	for _, f := range p.families {
		for _, to := range []string{
			"10.88.0.130", "10.50.7.7", "10.77.0.7", lanHost + " mark 0x111", ownNode + " mark 0x111",
			remoteHost + " mark 0x111", "10.244.2.9 mark 0x111",
		} {
			lookups = append(lookups, f.of("route get "+to+" from "+podAddress))
		}
	}
	return nextHop.FindAllString(testenv.IP(t, s.hosts[podAddress], lookups...), -1)
}

// baseline is what a pod does without a second network.
type baseline struct {
	seen        map[path]netip.Addr
	replyRoutes []string
}

func (p plainPod) measure(t *testing.T, s *site) *baseline {
	b := &baseline{seen: map[path]netip.Addr{}}
	require.True(t, t.Run("without", func(t *testing.T) {
		p.start(t, s, func(string) {})
		for _, f := range p.families {
			for _, path := range byClient(ordinaryPaths(f)) {
				b.seen[path] = s.probe(t, path)
				assert.True(t, b.seen[path].IsValid(), "%+v does not work even without a second network", path)
			}
		}
		b.replyRoutes = p.replyRoutes(t, s)
	}))
	return b
}

func TestSecondNetworkTakesNothing(t *testing.T) {
	sites := map[bool]*site{}
	baselines := map[string]*baseline{}
	counts := map[string]int{}
	if *realCilium != "" {
		sites[false] = newCiliumSite(t)
	} else {
		sites[false], sites[true] = newSite(t, false), newSite(t, true)
	}
	for seed := *firstSeed; seed < *firstSeed+*cases; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := generate(seed, *modules)
			if *realCilium != "" {
				s = s.onCilium()
			}
			site := sites[s.overlay]
			key := fmt.Sprint(s.plainPod)
			t.Logf("%+v", s)
			if baselines[key] == nil {
				baselines[key] = s.measure(t, site)
			}
			attached := s.start(t, site)
			byException := map[string][]path{}
			for p, seen := range baselines[key].seen {
				name := s.exception(p, seen)
				counts[name]++
				byException[name] = append(byException[name], p)
			}
			site.requirePaths(t, byException[""]...)
			s.requireOwnRules(t, site)
			if s.hasFullTunnel() {
				s.addRemedy(t, site)
				site.requirePaths(t, byException[fullTunnel]...)
			} else {
				require.Equal(t, baselines[key].replyRoutes, s.replyRoutes(t, site), "the workload's own routing must win")
			}
			site.requirePaths(t, s.gainedPaths()...)
			if s.multicast && s.workload != gluetun { // its tunnel takes all that is not a local subnet
				requireDiscovery(t, site, s.lanAddress())
			}
			if s.workload == wgQuick { // Its route for the home network is a new route of eth0, which the copies follow.
				attached.scan(t)
			}
			attached.requireNoDrift(t)
		})
	}
	t.Logf("Paths by exception: %v", counts)
}

// requireDiscovery sends from a socket that names neither an interface nor an address. Every host joins 224.0.0.1.
func requireDiscovery(t *testing.T, s *site, source string) {
	open := func(host string) *net.UDPConn {
		conn, err := testenv.InNetNS(s.hosts[host], func() (*net.UDPConn, error) { return net.ListenUDP("udp4", nil) })
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		require.NoError(t, conn.SetDeadline(time.Now().Add(*patience)))
		return conn
	}
	for _, to := range []net.IP{net.IPv4allsys, net.IPv4bcast} {
		receiver := open(lanHost)
		_, err := open(podAddress).WriteTo([]byte{0}, &net.UDPAddr{IP: to, Port: receiver.LocalAddr().(*net.UDPAddr).Port})
		require.NoError(t, err)
		_, sender, err := receiver.ReadFromUDP(make([]byte, 1))
		require.NoError(t, err, "to %s", to)
		require.Equal(t, source, sender.IP.String())
	}
}

// This also shows that a probe can fail.
func TestExceptionsAreReal(t *testing.T) {
	site := newSite(t, false)
	both := []family{ipv4, ipv6}
	names := map[string]bool{}
	requireLost := func(s scenario, paths ...path) {
		t.Run(s.workload, func(t *testing.T) {
			before := s.measure(t, site)
			s.start(t, site)
			for _, p := range paths {
				require.Contains(t, before.seen, p)
				require.Zero(t, p.probe(site.hosts[p.from], time.Second/2), "%+v", p)
				names[s.exception(p, before.seen[p])] = true
			}
		})
	}
	requireLost(scenario{plainPod: plainPod{families: both, workload: "none"}, kind: "macvlan", lanFamilies: both[1:], routing: multusDefault},
		path{ipv6, "udp", lanHost, false, ownNode, localPorts + plainPort},
		path{ipv6, "tcp", podAddress, false, loadBalancer, serverPort},
		path{ipv4, "tcp", podAddress, false, remoteHost, serverPort})
	for _, vpn := range []string{gluetun, wgQuick} {
		requireLost(scenario{plainPod: plainPod{families: both[:1], workload: vpn}, kind: "macvlan", lanFamilies: both[:1],
			routing: subnetOnly}, path{ipv4, "tcp", lanHost, false, ownNode, localPorts + serverPort})
	}
	require.Equal(t, slices.Sorted(maps.Keys(exceptions)), slices.Sorted(maps.Keys(names)))
}

// The exception of UDP servers also applies to a path that the pod has gained.
func TestPlainUDPServerAtTheLANAddress(t *testing.T) {
	site := newSite(t, false)
	v4 := []family{ipv4}
	for routing, answers := range map[routing]bool{policyRouting: false, remoteRoute: true} {
		t.Run(string(routing), func(t *testing.T) {
			s := scenario{plainPod: plainPod{families: v4}, kind: "macvlan", lanFamilies: v4, routing: routing}
			s.start(t, site)
			p := path{ipv4, "udp", remoteHost, false, s.lanAddress(), serverPort}
			require.True(t, p.probe(site.hosts[remoteHost], *patience).IsValid())
			p.port = plainPort
			wait := map[bool]time.Duration{true: *patience, false: time.Second / 2}[answers]
			require.Equal(t, answers, p.probe(site.hosts[remoteHost], wait).IsValid())
		})
	}
}

// That load balancer makes the pod connect to the backend itself, here a pod in the other node's network namespace.
func TestSocketBalancer(t *testing.T) {
	site := newSite(t, false)
	v4 := []family{ipv4}
	for _, keepsNodes := range []bool{false, true} {
		t.Run(fmt.Sprint(keepsNodes), func(t *testing.T) {
			s := scenario{
				plainPod: plainPod{families: v4}, kind: "macvlan", lanFamilies: v4, routing: subnetOnly, keepsNodes: keepsNodes,
			}
			s.start(t, site)
			seen := path{ipv4, "tcp", podAddress, false, otherNode, serverPort}.probe(site.hosts[podAddress], *patience)
			require.Equal(t, map[bool]string{false: s.lanAddress(), true: ownNode}[keepsNodes], seen.String())
		})
	}
}

func TestManualListsTheExceptions(t *testing.T) {
	page, err := os.ReadFile("../../Documentation/configuration/routes-and-eth0.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "| Exception | Cause | Remedy |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for row := range strings.Lines(table) {
		listed = append(listed, strings.TrimSpace(strings.Split(row, "|")[1]))
	}
	require.ElementsMatch(t, slices.AppendSeq([]string{socketBalancer, acceptedRoutes}, maps.Keys(exceptions)), listed)
}
