// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// saturate sends UDP at a rate in bits per second until the test ends.
func (h *host) saturate(to *host, rate int) {
	const size = 1400
	sink, err := testenv.InNetNS(to.netns, func() (net.PacketConn, error) { return net.ListenPacket("udp4", ":0") })
	require.NoError(h.tb, err)
	out, err := testenv.InNetNS(h.netns, func() (net.Conn, error) {
		return net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.ParseIP(to.address), Port: sink.LocalAddr().(*net.UDPAddr).Port})
	})
	require.NoError(h.tb, err)
	var sender sync.WaitGroup
	sender.Go(func() {
		start := time.Now()
		interval := 8 * size * time.Second / time.Duration(rate)
		for n := time.Duration(0); h.tb.Context().Err() == nil; n++ {
			time.Sleep(time.Until(start.Add(n * interval)))
			_, _ = out.Write(make([]byte, size))
		}
	})
	h.tb.Cleanup(func() {
		out.Close()
		sender.Wait()
		sink.Close()
	})
}

// controlFrames returns a frame of each kind that gets the allowance on its way from the pod, or to it.
func controlFrames(isOutgoing bool) map[string]forge.Frame {
	from := forge.Host{
		MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, IPv4: netip.IPv4Unspecified(), IPv6: netip.IPv6Unspecified(),
	}
	ports := []byte{0, 67, 0, 68, 0, 8, 0, 0}
	address := netip.MustParseAddr("2001:db8::1")
	if isOutgoing {
		ports[1], ports[3] = ports[3], ports[1]
	}
	return map[string]forge.Frame{
		"DHCP":          from.Packet4(unix.IPPROTO_UDP, ports...),
		"ARP":           from.ARP(from),
		"solicitation":  from.Discovery(forge.NeighborSolicitation, address),
		"advertisement": from.Discovery(forge.NeighborAdvertisement, address),
	}
}

// addressed returns the frame with the host's own MAC address as its destination.
func (h *host) addressed(frame forge.Frame) forge.Frame {
	link, err := testenv.InNetNS(h.netns, func() (*net.Interface, error) { return net.InterfaceByName("net1") })
	require.NoError(h.tb, err)
	return slices.Concat(forge.Frame(link.HardwareAddr), frame[len(link.HardwareAddr):])
}

func TestBroadcastsDoNotUseTheAllowance(t *testing.T) {
	pod, _, peer := newLAN(t)
	pod.limit(0, 100_000)
	allowanceDrops := func() bool {
		out, err := testenv.Command(t, pod.netns, "tc", "-s", "qdisc", "show", "dev",
			targetOf(pod.podInterface()).allowanceName()).Output()
		require.NoError(t, err)
		return !strings.Contains(string(out), "dropped 0,")
	}
	for name, frame := range controlFrames(false) {
		copy(frame, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
		require.NoError(t, peer.floodWith(frame, forge.Packet, 100_000))
		require.False(t, allowanceDrops(), name)
	}
	require.NoError(t, peer.floodWith(pod.addressed(controlFrames(false)["ARP"]), forge.Packet, 100_000))
	require.Eventually(t, allowanceDrops, time.Minute, 10*time.Millisecond)
}

// listen returns a function that reports whether a frame with a mark has passed the host's incoming queue since its
// last call. A socket for all protocols would see frames before that queue.
func (h *host) listen(like forge.Frame) (has func(mark string) bool) {
	protocol := int(like[13])<<8 | int(like[12])
	fd, err := testenv.InNetNS(h.netns, func() (int, error) {
		return unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	})
	require.NoError(h.tb, err)
	h.tb.Cleanup(func() { unix.Close(fd) })
	return func(mark string) bool {
		for buffer := make([]byte, 1500); ; {
			n, err := unix.Read(fd, buffer)
			if err != nil || forge.Mark(buffer[:n]) == mark {
				return err == nil
			}
		}
	}
}

func TestControlFramesPassAFullQueue(t *testing.T) {
	for _, direction := range []string{"egress", "ingress", "bond"} {
		t.Run(direction, func(t *testing.T) {
			to, _, from := newLAN(t)
			switch direction {
			case "bond":
				from.limitAbove(8000)
			case "egress":
				from.limit(8000, 0)
			default:
				to.limit(0, 8000)
			}
			require.NoError(t, from.flood(forge.Packet, mega))
			// Small frames take the room and the tokens that large ones leave.
			small := forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}}.Ethernet(0x88b5, make([]byte, 46)...)
			for name, frame := range controlFrames(direction != "ingress") {
				has := to.listen(frame)
				require.NoError(t, from.floodWith(small, forge.Packet, 40_000))
				frame = to.addressed(frame.Marked(name))
				require.NoError(t, from.floodWith(frame, forge.Packet, len(frame)))
				require.Eventually(t, func() bool { return has(name) }, 30*time.Second, 10*time.Millisecond, name)
			}
		})
	}
}

// limitAbove gives net1 a limit whose policer is on a link below it, as with a bond. Not every kernel has bonds.
func (h *host) limitAbove(egress uint64) {
	testenv.IP(h.tb, h.netns, "link set net1 down", "link set net1 name member", "link set member up",
		"link add link member name net1 up type macvlan")
	above := target{netns: h.netns, id: "above", index: h.index("net1"), members: []int{h.index("member")}}
	require.NoError(h.tb, above.set(quiet, types.Bandwidth{Egress: egress}))
}

func TestLookalikesKeepTheLimit(t *testing.T) {
	const rate, size = 100_000, 1400
	padded := func(f forge.Frame) forge.Frame { return slices.Concat(f, make([]byte, size-len(f))) }
	t.Run("egress", func(t *testing.T) {
		pod, _, peer := newLAN(t)
		start := time.Now()
		before := peer.received()
		pod.limit(rate, 0)
		frames := controlFrames(true)
		frames["ping"] = forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, IPv4: netip.IPv4Unspecified()}.
			Packet4(unix.IPPROTO_ICMP, 8)
		for _, frame := range frames {
			for _, socket := range []forge.Socket{forge.Bypass, forge.Packet} {
				require.NoError(t, pod.floodWith(padded(frame), socket, mega))
			}
		}
		got := float64(peer.received() - before)
		const allowance, bursts = 3 * 500, 5*outgoingPacket + 3*2500
		require.Less(t, got, time.Since(start).Seconds()*(rate/8+allowance)+bursts+10*size)
		require.NotZero(t, got)
	})
	t.Run("ingress", func(t *testing.T) {
		pod, _, peer := newLAN(t)
		start := time.Now()
		pod.limit(0, rate)
		for name, frame := range controlFrames(false) {
			has := pod.listen(frame)
			got := 0
			frame = padded(pod.addressed(frame.Marked(name)))
			for range 25 {
				require.NoError(t, peer.floodWith(frame, forge.Packet, 20*size))
				for has(name) {
					got += size
				}
			}
			require.Less(t, float64(got), time.Since(start).Seconds()*minAllowance/8+incomingPacket+size, name)
		}
		_, dropped, err := targetOf(pod.podInterface()).drops(quiet)
		require.NoError(t, err)
		require.NotZero(t, dropped)
	})
}

// saturatedLease returns a function that renews the lease of a pod whose queues are full in both directions.
func saturatedLease(tb testing.TB) (renew func(timeout time.Duration) error) {
	pod, _, peer := newLAN(tb)
	server := testenv.Command(tb, peer.netns, testenv.Dnsmasq(tb), "--no-daemon", "--conf-file=/dev/null", "--port=0",
		"--no-ping", "--interface=net1", "--dhcp-range=192.0.2.50,192.0.2.99,2m",
		"--dhcp-leasefile="+filepath.Join(tb.TempDir(), "leases"))
	require.NoError(tb, server.Start())
	tb.Cleanup(func() { _ = server.Wait() })
	pod.row.Config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	client := dhcp.NewClient(quiet, nil)
	ctx, cancel := context.WithTimeout(tb.Context(), time.Minute)
	defer cancel()
	lease, err := client.Acquire(ctx, pod.row)
	require.NoError(tb, err)
	testenv.IP(tb, pod.netns, "address add "+lease.Address.String()+" dev net1")
	pod.row.Config = pod.row.Config.WithLease(lease)
	pod.limit(100_000, 100_000)
	pod.saturate(peer, 600_000)
	peer.saturate(pod, 600_000)
	require.NoError(tb, pod.flood(forge.Packet, mega))
	require.NoError(tb, peer.flood(forge.Packet, 100_000))
	return func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(tb.Context(), timeout)
		defer cancel()
		_, err := client.Renew(ctx, pod.row)
		return err
	}
}

func TestSaturatedPodRenewsItsLease(t *testing.T) {
	require.NoError(t, saturatedLease(t)(time.Minute))
}

// BenchmarkRenewal needs an idle machine. It fails if a renewal takes longer than the agent waits for it.
func BenchmarkRenewal(b *testing.B) {
	renew := saturatedLease(b)
	var longest time.Duration
	for range 10 {
		time.Sleep(time.Second)
		start := time.Now()
		require.NoError(b, renew(5*time.Second))
		longest = max(longest, time.Since(start))
	}
	b.ReportMetric(longest.Seconds()*1000, "max-ms")
}

// The commands are what release 0.12.0 does to set, change and remove a limit.
func TestLimitAcrossReleases(t *testing.T) {
	pod, _, peer := newLAN(t)
	ifb := targetOf(pod.podInterface()).ifbName()
	queues := func(rate string) string {
		return "tc qdisc replace dev net1 root handle 6e64: tbf burst 72k limit 288k rate " + rate +
			"; tc qdisc replace dev " + ifb + " root handle 6e64: tbf burst 16k limit 64k rate " + rate
	}
	pod.run("set -e; ip link add " + ifb + " mtu 1279 up type ifb; " + queues("2mbit") +
		"; tc qdisc add dev net1 clsact; " +
		"tc filter add dev net1 ingress prio 28260 u32 match u32 0 0 action mirred egress redirect dev " + ifb)
	pod.row.Config.Joined.Bandwidth = types.Bandwidth{Egress: 2 * mega, Ingress: 2 * mega}
	l := New(Params{
		Queues: KernelQueues{quiet},
		Logger: quiet, Networks: &podtraffic.LiveNetworks{}, Changed: func(string) {},
		Rows: func() []*tables.DRAAllocation { return []*tables.DRAAllocation{pod.row} },
	})
	upgrade := func() {
		now := podtraffic.Target{Interface: pod.podInterface(), At: podtraffic.Changed}
		l.scan()
		require.True(t, l.Outdated(now))
		_, err := l.Apply(now)
		require.NoError(t, err)
		l.scan()
		require.False(t, l.Outdated(now))
	}
	upgrade()
	pod.requireAtMost(peer, 2*mega)
	peer.requireAtMost(pod, 2*mega)
	require.Contains(t, pod.run("ip link show net1"), "qlen 1000")

	pod.run("set -e; " + queues("5mbit"))
	pod.requireAtMost(peer, 5*mega)
	peer.requireAtMost(pod, 5*mega)
	pod.run("set -e; tc filter delete dev net1 ingress prio 28260; ip link delete " + ifb)
	peer.requireUnlimited(pod)

	pod.row.Config.Joined.Bandwidth = types.Bandwidth{Egress: 100 * mega}
	upgrade()
	require.NotRegexp(t, "ifb-|pfifo_fast", pod.run(state))
}
