// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const mega = 1_000_000

var quiet = slog.New(slog.DiscardHandler)

// host is a network namespace with the link net1.
type host struct {
	tb             testing.TB
	netns, address string
	row            *tables.DRAAllocation
}

// newLAN returns two pods with a macvlan interface each, and a peer at the other end of their parent.
func newLAN(tb testing.TB) (pod, second, peer *host) {
	testenv.Privileged(tb)
	node, lan := testenv.Segment(tb)
	testenv.IP(tb, lan, "link set lan down", "link set lan name net1")
	hosts := []*host{{netns: testenv.NetNS(tb)}, {netns: testenv.NetNS(tb)}, {netns: lan}}
	for n, h := range hosts {
		if h.netns != lan {
			testenv.IP(tb, node, "link add link net1 name child netns "+h.netns+" type macvlan mode bridge")
			testenv.IP(tb, h.netns, "link set child name net1")
		}
		h.tb = tb
		h.address = fmt.Sprint("192.0.2.", n+1)
		testenv.IP(tb, h.netns, "address add "+h.address+"/24 dev net1", "link set net1 up")
		h.row = &tables.DRAAllocation{
			DeviceName: "device", PreparedDevice: withLink{}, Config: types.DeviceConfig{Joined: &types.Network{}},
			Attachment: &types.Attachment{NetNS: h.netns, IfName: "net1", IfIndex: h.index("net1")},
		}
	}
	return hosts[0], hosts[1], hosts[2]
}

func (h *host) index(name string) int {
	link, err := testenv.InNetNS(h.netns, func() (*net.Interface, error) { return net.InterfaceByName(name) })
	require.NoError(h.tb, err)
	return link.Index
}

func (h *host) podInterface() podinterface.Interface {
	return podinterface.Interface{Members: []*tables.DRAAllocation{h.row}}
}

func (h *host) limit(egress, ingress uint64) {
	h.row.Config.Joined.Bandwidth = types.Bandwidth{Egress: egress, Ingress: ingress}
	l := New(Params{Logger: quiet, Queues: KernelQueues{quiet}})
	_, err := l.Apply(podtraffic.Target{Interface: h.podInterface(), At: podtraffic.Changed})
	require.NoError(h.tb, err)
	require.True(h.tb, targetOf(h.podInterface()).has(quiet, h.row.Config.Bandwidth()))
}

func (h *host) run(script string) string {
	out, err := testenv.Command(h.tb, h.netns, "sh", "-c", script).CombinedOutput()
	require.NoError(h.tb, err, "%s", out)
	return string(out)
}

// transfer sends over TCP, and returns the rate in bits per second. A loaded machine can only make it lower.
func (h *host) transfer(to *host, bytes int) float64 {
	listener, err := testenv.InNetNS(to.netns, func() (net.Listener, error) { return net.Listen("tcp4", ":0") })
	require.NoError(h.tb, err)
	defer listener.Close()
	start := time.Now()
	port := fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	out, err := testenv.InNetNS(h.netns, func() (net.Conn, error) {
		return net.DialTimeout("tcp4", net.JoinHostPort(to.address, port), time.Minute)
	})
	require.NoError(h.tb, err)
	go func() {
		defer out.Close()
		_, _ = out.Write(make([]byte, bytes))
	}()
	in, err := listener.Accept()
	require.NoError(h.tb, err)
	defer in.Close()
	require.NoError(h.tb, in.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.CopyN(io.Discard, in, int64(bytes))
	require.NoError(h.tb, err)
	return float64(8*bytes) / time.Since(start).Seconds()
}

// requireAtMost transfers a burst, and what the rate allows in half a second. It returns the rate of the transfer.
func (h *host) requireAtMost(to *host, rate int) float64 {
	h.tb.Helper()
	bytes := rate/16 + outgoingPacket
	got := h.transfer(to, bytes)
	require.Less(h.tb, got*float64(rate/16)/float64(bytes), float64(rate))
	return got
}

func (h *host) requireRate(to *host, rate int) {
	h.tb.Helper()
	require.Greater(h.tb, h.requireAtMost(to, rate), 0.1*float64(rate))
}

// requireUnlimited accepts any of several attempts that is faster than the tests' limits.
func (h *host) requireUnlimited(to *host) {
	h.tb.Helper()
	for range 20 {
		if h.transfer(to, 2*mega) > 30*mega {
			return
		}
	}
	h.tb.Fatal("the traffic is limited")
}

func (h *host) received() uint64 {
	c, err := rtlink.DialPath(quiet, "")
	require.NoError(h.tb, err)
	defer c.Close()
	_, counters, err := c.InNamespace(h.netns, h.row.Attachment.IfIndex)
	require.NoError(h.tb, err)
	return counters.RxBytes
}

// flood sends broadcast frames of 1400 bytes. It uses many sockets, because one would wait for its queued frames.
func (h *host) flood(socket forge.Socket, bytes int) error {
	frame := make(forge.Frame, 1400)
	copy(frame, "\xff\xff\xff\xff\xff\xff\x02\x00\x00\x00\x00\x01\x88\xb5")
	return h.floodWith(frame, socket, bytes)
}

func (h *host) floodWith(frame forge.Frame, socket forge.Socket, bytes int) error {
	_, err := testenv.InNetNS(h.netns, func() (_ any, err error) {
		for frames := range slices.Chunk(slices.Repeat([]forge.Frame{frame}, bytes/len(frame)), 40) {
			err = cmp.Or(err, socket.Send("net1", frames...))
		}
		return nil, err
	})
	return err
}

// state has all that a limit could leave, except for the empty clsact qdisc.
const state = "ip -o link | cut -d: -f2; tc qdisc | grep -v clsact; tc filter show dev net1 ingress; nft list ruleset"

func TestLimitIsSetChangedAndRemoved(t *testing.T) {
	pod, second, peer := newLAN(t)
	before := pod.run(state)
	pod.limit(0, 0)
	require.Equal(t, before, pod.run(state))

	pod.limit(10*mega, 0)
	pod.requireRate(peer, 10*mega)
	pod.requireRate(second, 10*mega)
	peer.requireUnlimited(pod)
	second.requireUnlimited(peer)

	pod.limit(0, 10*mega)
	peer.requireRate(pod, 10*mega)
	second.requireRate(pod, 10*mega)
	pod.requireUnlimited(peer)
	peer.requireUnlimited(second)
	require.NotContains(t, pod.run("ip -o address; ip route show table all"), "ifb")

	pod.limit(4*mega, 5*mega)
	pod.requireRate(peer, 4*mega)
	peer.requireRate(pod, 5*mega)
	require.Equal(t, redirectsFor(mega), strings.Count(pod.run("tc filter show dev net1 ingress"), "mirred"))

	pod.limit(0, 0)
	require.Equal(t, before, pod.run(state))
	pod.requireUnlimited(peer)
	peer.requireUnlimited(pod)
}

func TestEveryValidRatePassesTraffic(t *testing.T) {
	pod, _, peer := newLAN(t)
	for _, rate := range []uint64{1e3, 40e9, 128e9, 129e9, 1e15} {
		pod.limit(rate, rate)
		pod.transfer(peer, 3000)
		peer.transfer(pod, 3000)
	}
}

func TestBothPathsShareTheLimit(t *testing.T) {
	pod, _, peer := newLAN(t)
	const rate, sent = mega, 3 * mega
	require.NoError(t, pod.flood(forge.Bypass, mega))
	if peer.received() < mega/2 {
		t.Skip("this kernel drops the frames of a socket with PACKET_QDISC_BYPASS")
	}
	start := time.Now()
	before := peer.received()
	pod.limit(rate, 0)
	var senders errgroup.Group
	for _, socket := range []forge.Socket{forge.Bypass, forge.Packet} {
		senders.Go(func() error { return pod.flood(socket, sent) })
	}
	require.NoError(t, senders.Wait())
	got := float64(peer.received() - before)
	const bursts = rate/8 + 6*outgoingPacket
	require.Less(t, got, time.Since(start).Seconds()*rate/8+bursts)
	require.NotZero(t, got)
}

type noEvents struct{ *testing.T }

func (t noEvents) Warn(_ types.Sandbox, _, message string) { t.Error(message) }

func TestDropsAreCountedWithoutEvents(t *testing.T) {
	pod, _, peer := newLAN(t)
	pod.row.Spoofing.Exempt = true
	pod.limit(1000, 1000)
	monitor := &drops.Monitor{
		Logger: quiet, Rules: firewall.Kernel{}, Limits: Counters{quiet},
		Metric: drops.NewMetric(), Events: noEvents{t},
		Rows: func() []*tables.DRAAllocation { return []*tables.DRAAllocation{pod.row} },
	}
	writes := 0
	dropped := func(cause traffic.Cause) float64 {
		writes += len(monitor.Scan(time.Now()))
		return testutil.ToFloat64(monitor.Metric.WithLabelValues(cause.String()))
	}
	// The burst and the queue take 263 frames.
	require.NoError(t, pod.flood(forge.Packet, 500*1400))
	require.InDelta(t, 237, dropped(traffic.BandwidthEgress), 20)
	require.Zero(t, dropped(traffic.BandwidthIngress))

	pod.limit(2000, 2000)
	require.NoError(t, peer.flood(forge.Packet, 100*1400))
	require.Eventually(t, func() bool { return dropped(traffic.BandwidthIngress) > 30 }, time.Minute, 10*time.Millisecond)
	require.InDelta(t, 237, dropped(traffic.BandwidthEgress), 20, "a change keeps the counters")
	require.Equal(t, 1, writes)
}

func TestLinkLeavesItsLimitInThePod(t *testing.T) {
	pod, node, peer := newLAN(t)
	testenv.IP(t, node.netns, "link delete net1")
	pod.limit(mega, mega)
	testenv.IP(t, pod.netns, "link set net1 netns "+node.netns)
	testenv.IP(t, node.netns, "address add "+node.address+"/24 dev net1", "link set net1 up")
	require.NotRegexp(t, "tbf|clsact|ifb-|mirred|table", node.run(state+"; tc qdisc"))
	node.requireUnlimited(peer)

	// The link returns to a pod that still has the ifb and the policer's table.
	testenv.IP(t, node.netns, "link set net1 netns "+pod.netns)
	testenv.IP(t, pod.netns, "address add "+pod.address+"/24 dev net1", "link set net1 up")
	pod.row.Attachment.IfIndex = pod.index("net1")
	pod.limit(10*mega, 10*mega)
	pod.requireRate(peer, 10*mega)
	peer.requireRate(pod, 10*mega)
}

// KubeVirt renames the link, and makes it a port of a bridge.
func TestLimitHoldsBelowABridge(t *testing.T) {
	_, other, pod := newLAN(t)
	pod.limit(10*mega, 10*mega)
	testenv.IP(t, pod.netns, "link set net1 down", "address flush dev net1", "link set net1 name net1-nic",
		"link add name guest up type bridge", "link set net1-nic up master guest", "address add "+pod.address+"/24 dev guest")
	pod.requireRate(other, 10*mega)
	other.requireRate(pod, 10*mega)
}

func TestRemovalKeepsThePodsOwnQdisc(t *testing.T) {
	pod, _, _ := newLAN(t)
	pod.run("tc qdisc add dev net1 root handle 1: tbf rate 1mbit burst 10k limit 10k")
	pod.limit(0, mega)
	pod.limit(0, 0)
	require.Contains(t, pod.run("tc qdisc"), "tbf 1:")
}

func TestDriftIsFoundAndRepaired(t *testing.T) {
	pod, _, _ := newLAN(t)
	pod.row.ClaimNamespace = "team"
	pod.limit(2*mega, 5*mega)
	intact := pod.run(state)
	ifb := targetOf(pod.podInterface()).ifbName()
	var changed []string
	l := New(Params{
		Queues: KernelQueues{quiet},
		Logger: quiet, Networks: &podtraffic.LiveNetworks{},
		Rows:    func() []*tables.DRAAllocation { return []*tables.DRAAllocation{pod.row} },
		Changed: func(namespace string) { changed = append(changed, namespace) },
	})
	now := podtraffic.Target{Interface: pod.podInterface(), At: podtraffic.Changed}
	for _, damage := range []string{
		"tc qdisc delete dev net1 root",
		"tc qdisc change dev net1 root handle 6e64: tbf rate 1mbit burst 10k limit 10k",
		"tc qdisc change dev " + ifb + " root handle 6e64: tbf rate 1mbit burst 10k limit 10k",
		"tc qdisc replace dev net1 parent 6e64:1 bfifo limit 1m",
		"ip link delete " + ifb,
		"ip link delete " + ifb + "-a",
		"tc filter delete dev net1 ingress",
		"nft flush ruleset",
	} {
		changed = nil
		l.scan()
		require.Empty(t, changed)
		require.False(t, l.Outdated(now))

		pod.run(damage)
		l.scan()
		require.Equal(t, []string{"team"}, changed, damage)
		require.True(t, l.Outdated(now), damage)
		_, err := l.Apply(now)
		require.NoError(t, err)
		require.False(t, l.Outdated(now))
		require.ElementsMatch(t, rates(intact), rates(pod.run(state)), damage)
		require.NotContains(t, pod.run(state), "device *", "a redirect has lost its link")
	}

	pod.run("tc qdisc replace dev net1 root handle 1: tbf rate 1mbit burst 10k limit 10k")
	_, err := l.Apply(now)
	require.ErrorContains(t, err, "a root qdisc of its own")
	require.Contains(t, pod.run("tc qdisc"), "tbf 1:")
	pod.run("tc qdisc delete dev net1 root")
	_, err = l.Apply(now)
	require.NoError(t, err)

	pod.run("ip link delete net1")
	l.scan()
	require.False(t, l.Outdated(now), "a link that the pod has deleted needs no limit")
}

// rates returns the parts of [state] that limit something.
func rates(state string) []string {
	return regexp.MustCompile(`rate (over )?\S+|mirred|pfifo_fast`).FindAllString(state, -1)
}

func TestProbeOfThisKernel(t *testing.T) {
	testenv.Privileged(t)
	require.NoError(t, New(Params{Logger: quiet, Queues: KernelQueues{quiet}}).probe(types.Bandwidth{Egress: mega, Ingress: mega}))
}
