// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const onlyPort80 = "x: ingress: [{ports: [{port: 80}]}], egress: [{ports: [{port: 80}]}]"

func nft(tb testing.TB, h *host, command string) string {
	tb.Helper()
	out, err := testenv.Command(tb, h.netns, "nft", command).CombinedOutput()
	require.NoError(tb, err, string(out))
	return string(out)
}

// tcp returns probes of ports 80 and 81.
func tcp(from, to *host, device, target string) (probes []probe) {
	for _, port := range []int{80, 81} {
		probes = append(probes,
			probe{from: from, to: to, device: device, target: netip.MustParseAddr(target), protocol: "TCP", port: port})
	}
	return probes
}

// connect returns both ends of a TCP connection to port 5000.
func connect(tb testing.TB, from, to *host) (client, server net.Conn) {
	var listener net.Listener
	address := netip.AddrPortFrom(to.table.Addresses[0], 5000).String()
	to.enter(tb, func() (err error) { listener, err = net.Listen("tcp4", address); return err })
	defer listener.Close()
	from.enter(tb, func() (err error) { client, err = net.DialTimeout("tcp4", address, maxWait); return err })
	server, err := listener.Accept()
	require.NoError(tb, err)
	tb.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func send(from, to net.Conn) error {
	if _, err := from.Write([]byte{1}); err != nil {
		return err
	}
	_ = to.SetReadDeadline(time.Now().Add(maxWait))
	_, err := to.Read(make([]byte, 1))
	return err
}

func TestOtherPaths(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod := s.hosts[0]
	outside := s.hosts[1]
	node := &host{name: "node", netns: testenv.NetNS(t)}
	s.enforce(onlyPort80)
	s.hosts = append(s.hosts, node)
	testenv.IP(t, pod.netns, "link add name eth0 up type veth peer lxc netns "+node.netns,
		"addr add 198.51.100.1/24 dev eth0", "addr add 2001:db8::99/64 dev net1 nodad")
	testenv.IP(t, node.netns, "link set lxc up", "addr add 198.51.100.2/24 dev lxc", "route add default via 198.51.100.1")
	testenv.IP(t, outside.netns, "route add default via 192.0.2.1")
	require.NoError(t, testenv.Command(t, pod.netns, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward").Run())
	forged := tcp(pod, outside, "net1", "2001:db8::2")[:1]
	forged[0].source = netip.MustParseAddr("2001:db8::7")
	forged[0].freebind = true
	for _, c := range []struct {
		name, outcome string
		probes        []probe
	}{
		{"into eth0", "+*", tcp(node, pod, "", "198.51.100.1")},
		{"out of eth0", "+*", tcp(pod, node, "", "198.51.100.2")},
		{"the pod's own address", "+*", append(tcp(pod, pod, "", "192.0.2.1"), tcp(pod, pod, "", "2001:db8::1")...)},
		{"the network's address on eth0", "-* * TCP/81", tcp(node, pod, "", "192.0.2.1")},
		{"forwarded from the network", "-* * TCP/81", tcp(outside, node, "", "198.51.100.2")},
		{"forwarded to the network", "-* * TCP/81", tcp(node, outside, "", "192.0.2.2")},
		{"a late IPv6 address", "-*", tcp(outside, pod, "", "2001:db8::99")[1:]},
		{"another source address", "-*", forged},
	} {
		t.Run(c.name, func(t *testing.T) {
			s.tb = t
			// The late address must answer neighbor solicitations, or the probe would never reach the rules.
			pod.table.CheckSource = c.name != "a late IPv6 address"
			s.enforce(onlyPort80)
			s.require(outcome(c.outcome), c.probes...)
		})
	}
}

func TestInstallRepairsAndKeepsOtherTables(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod := s.hosts[0]
	nft(t, pod, "add table inet mesh; add chain inet mesh receive { type filter hook input priority 0; }")
	foreign := nft(t, pod, "list table inet mesh")
	s.enforce(onlyPort80)
	const table = " inet cilium-policy-net1"
	lines := linesOf(nft(t, pod, "list table"+table))
	for _, damage := range []string{
		"delete table" + table, "flush table" + table, "insert rule" + table + " receive accept",
		"add table" + table + " { flags dormant; }", "delete chain" + table + " send; add chain" + table + " send",
	} {
		installed, err := recording.Install(pod.netns, pod.table)
		require.NoError(t, err)
		current, err := Kernel{}.Generation(pod.netns)
		require.NoError(t, err)
		require.Equal(t, installed, current)

		nft(t, pod, damage)
		current, err = Kernel{}.Generation(pod.netns)
		require.NoError(t, err)
		require.NotEqual(t, installed, current, damage)
		s.enforce(onlyPort80)
		s.requireAll(outcome("-*, +* * TCP/80"))
		require.Equal(t, lines, linesOf(nft(t, pod, "list table"+table)), damage)
	}
	require.Equal(t, foreign, nft(t, pod, "list table inet mesh"))
	counted := s.drops()
	s.enforce()
	require.GreaterOrEqual(t, s.drops(), counted, "an update keeps the counters")
}

func TestCrashDuringAnUpdateKeepsThePolicy(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod := s.hosts[0]
	lines := func() int { return linesOf(nft(t, pod, "list ruleset")) }
	s.enforce(strings.ReplaceAll(onlyPort80, "80", "81"))
	next := pod.table
	s.enforce(onlyPort80)
	clean := lines()

	c, err := dial(pod.netns, next.id())
	require.NoError(t, err)
	defer c.close()
	generation, err := c.generation()
	require.NoError(t, err)
	require.NoError(t, c.prepare(recording, next, generation).commit())
	require.Greater(t, lines(), clean)
	s.requireAll(outcome("-*, +* * TCP/80"))

	_, err = recording.Install(pod.netns, next)
	require.NoError(t, err)
	s.requireAll(outcome("-*, +* * TCP/81"))
	require.Equal(t, clean, lines(), "the next update deletes what the crash has left")
}

func TestUpdatesAreAtomic(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod, outside := s.hosts[0], s.hosts[1]
	version := func(i int) {
		s.enforce(fmt.Sprintf("x: policyTypes: [Ingress, Egress], ingress: [{ports: [{port: 5000}, {port: %d}]}]", 1+i))
	}
	s.enforce()
	client, server := connect(t, outside, pod)
	version(0)
	var forbidden net.Conn
	pod.enter(t, func() (err error) { forbidden, err = net.Dial("udp4", "192.0.2.2:80"); return err })
	defer forbidden.Close()
	var done atomic.Bool
	var traffic sync.WaitGroup
	var sent uint64
	stop := func() { done.Store(true); traffic.Wait() }
	defer stop()
	traffic.Go(func() {
		for ; sent == 0 || !done.Load(); sent++ {
			_, _ = forbidden.Write([]byte{1})
			if !assert.NoError(t, send(server, client)) || !assert.NoError(t, send(client, server)) {
				return
			}
		}
	})
	for i := range 100 {
		version(i)
	}
	stop()
	drops, err := Kernel{}.Drops(pod.netns, "net1")
	require.NoError(t, err)
	require.Equal(t, Drops{netpolicy.Egress: sent}, drops, "all forbidden packets are dropped, and no others")
	t.Logf("%d forbidden packets and round trips", sent)

	s.enforce("x: policyTypes: [Ingress]")
	_, err = server.Write([]byte{1})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return s.drops() > int(sent) }, maxWait, 10*time.Millisecond,
		"a policy ends the connections that it forbids")
}

// TestLabStacks needs a kernel with SCTP, bonds, VRFs and connection tracking for bridges.
func TestLabStacks(t *testing.T) {
	testenv.LabPF(t)
	plain := []string{"link set lower name net1"}
	bond := []string{"link add net1 type bond mode active-backup", "link set lower master net1"}
	bridge := []string{"link add net1 type bridge mcast_snooping 0", "link set lower up master net1"}
	vrf := []string{"link add name red up type vrf table 10", "link set net1 master red"}
	for name, stack := range map[string][]string{
		"plain": plain, "bond": bond, "vrf": append(plain, vrf...), "bond in vrf": append(bond, vrf...),
		// Unlike a real parent, this one is in the pod, where it would answer ARP requests for net1.
		"macvlan": {"link set lower up arp off", "link add net1 link lower type macvlan"},
		"ipvlan":  {"link set lower up", "link add net1 link lower type ipvlan mode l2"},
		"bridge":  bridge, "bridge with netfilter": bridge,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSegment(t, "x/a x/b", stack...)
			for _, h := range s.hosts {
				h.table.InVRF = strings.Contains(name, "vrf")
				if strings.Contains(name, "bond") {
					h.table.Members = []string{"lower"}
				}
				if strings.HasPrefix(name, "bridge") { // the pod has moved its addresses to a bridge
					h.table.Name = "net1"
					h.table.Interface = "lower"
					h.port = "lower"
					h.useBridgeNetfilter(t, name != "bridge")
				}
			}
			if name == "plain" {
				s.protocols = append(s.protocols, "SCTP")
			}
			s.enforce(expand("x: POD(a), ingress: [{from: [{POD(b)}], ports: [{port: 80}, {port: 81, protocol: SCTP}]}], " +
				"egress: [{ports: [{port: 81, protocol: UDP}, {port: 82, protocol: SCTP}]}]")...)
			s.requireAll(outcome("-*, +x/b x/a (TCP/80|SCTP/81), +x/a x/b (UDP/81|SCTP/82)"))
			if name == "bond" {
				s.require(outcome("-*"), tcp(s.hosts[0], s.hosts[1], "lower", "192.0.2.2")...)
			}
		})
	}
}

// manyPeers returns a table with 10,000 peers of each family, of which no two are adjacent.
func manyPeers(classes int) (table Table, peers []netip.Addr) {
	filter := netpolicy.Filter{Isolated: true}
	for i := range uint16(classes) {
		filter.Classes = append(filter.Classes, []netpolicy.PortRange{
			{Protocol: "TCP", First: i, Last: i}, {Protocol: "TCP", First: 9000, Last: 9000},
		})
	}
	for _, addr := range []netip.Addr{netip.MustParseAddr("10.0.0.0"), netip.MustParseAddr("2001:db8::")} {
		for i := range 10_000 {
			addr = addr.Next().Next()
			peers = append(peers, addr)
			filter.Spans = append(filter.Spans, netpolicy.Span{IPRange: netipx.IPRangeFrom(addr, addr), Class: i % classes})
		}
	}
	return Table{Interface: "net1", Rules: netpolicy.Rules{filter}}, peers
}

func TestManyPeersReadBack(t *testing.T) {
	testenv.Privileged(t)
	netns := testenv.NetNS(t)
	table, peers := manyPeers(2000)
	_, err := Kernel{}.Install(netns, table)
	require.NoError(t, err)
	c, err := dial(netns, table.id())
	require.NoError(t, err)
	defer c.close()
	sets, err := c.read.GetSets(c.table)
	require.NoError(t, err)
	isEnd := map[string]bool{}
	for _, set := range sets {
		if set.IsMap {
			elements, err := c.read.GetSetElements(set)
			require.NoError(t, err)
			for _, e := range elements {
				isEnd[string(e.Key)] = e.IntervalEnd
			}
		}
	}
	require.Equal(t, 2*len(peers), len(isEnd))
	for _, peer := range peers {
		end, found := isEnd[string(peer.AsSlice())]
		require.True(t, found && !end && isEnd[string(peer.Next().AsSlice())], peer)
	}
}

func BenchmarkInstallManyPeers(b *testing.B) {
	testenv.Privileged(b)
	netns := testenv.NetNS(b)
	table, _ := manyPeers(1)
	for b.Loop() {
		_, err := Kernel{}.Install(netns, table)
		require.NoError(b, err)
	}
}

// BenchmarkThroughput sends TCP over veth, in packets of the MTU's size. Each rule has its own peer and port.
func BenchmarkThroughput(b *testing.B) {
	b.Run("pod", func(b *testing.B) { benchmarkThroughput(b, "x/a") })
	b.Run("guest", func(b *testing.B) { benchmarkThroughput(b, "x/a+guest") })
}

func benchmarkThroughput(b *testing.B, receiver string) {
	transfer := func(rules int) testenv.Step {
		s := newSegment(b, receiver+" /outside", "link set lower name net1", "link set net1 gso_max_segs 1")
		var others strings.Builder
		for i := 1; i < rules; i++ {
			fmt.Fprintf(&others, "{from: [{ipBlock: {cidr: 10.%d.%d.0/25}}], ports: [{port: %d}]}, ", i/256, i%256, i)
		}
		if rules > 0 {
			s.enforce("x: ingress: [" + others.String() + "{from: [{ipBlock: {cidr: 192.0.2.2/32}}], ports: [{port: 5000}]}]")
		}
		s.needBridgeConntrack()
		client, server := connect(b, s.hosts[1], s.hosts[0])
		buffer := make([]byte, 32<<10)
		return func() func() {
			_, err := client.Write(buffer)
			require.NoError(b, err)
			_, err = io.ReadFull(server, buffer)
			require.NoError(b, err)
			return func() {}
		}
	}
	took := testenv.Medians(b, transfer(0), transfer(1), transfer(1000))
	b.ReportMetric(took[1]/took[2], "1000-rules/1-rule")
	b.ReportMetric(took[0]/took[1], "1-rule/no-table")
}

// linesOf counts the lines of nft's output, without the examples.
func linesOf(listed string) int {
	return strings.Count(regexp.MustCompile(`(?s)set examples \{.*?\n\t\}`).ReplaceAllString(listed, ""), "\n")
}
