// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkRates needs iperf3 and an idle machine. Up to 1 Gbit/s, it fails unless TCP is within 10% of the limit.
func BenchmarkRates(b *testing.B) {
	for _, rate := range []uint64{2 * mega, 10 * mega, 1000 * mega, 2500 * mega, 5000 * mega, 10_000 * mega, 0} {
		for _, direction := range []string{"egress", "ingress"} {
			for _, congestion := range []string{"cubic", "bbr"} {
				b.Run(fmt.Sprint(direction, "-", rate/mega, "M-", congestion), func(b *testing.B) {
					pod, _, peer := newLAN(b)
					pod.limit(rate, rate)
					got := pod.iperf(peer, direction, 5201, 4, "--omit 1 --congestion "+congestion)()
					b.ReportMetric(got/mega, "Mbit/s")
					if rate != 0 && rate <= 1000*mega {
						require.InEpsilon(b, rate, got, 0.1)
					}
				})
			}
		}
	}
}

// BenchmarkConnections sends over several TCP connections. It fails if they displace each other from the queue.
func BenchmarkConnections(b *testing.B) {
	for _, congestion := range []string{"cubic", "bbr"} {
		b.Run(congestion, func(b *testing.B) {
			pod, _, peer := newLAN(b)
			pod.limit(2*mega, 0)
			got := pod.iperf(peer, "egress", 5201, 8, "--omit 2 --parallel 8 --congestion "+congestion)()
			b.ReportMetric(got/mega, "Mbit/s")
			require.InEpsilon(b, 2*mega, got, 0.1)
		})
	}
}

// BenchmarkSecondPod measures a pod without a limit, alone and beside one that exhausts its limit.
func BenchmarkSecondPod(b *testing.B) {
	for _, direction := range []string{"egress", "ingress"} {
		b.Run(direction, func(b *testing.B) {
			pod, second, peer := newLAN(b)
			pod.limit(1000*mega, 1000*mega)
			alone := second.iperf(peer, direction, 5201, 2, "")()
			beside := second.iperf(peer, direction, 5202, 5, "")
			pod.iperf(peer, direction, 5203, 5, "")()
			b.ReportMetric(alone/mega, "alone-Mbit/s")
			b.ReportMetric(beside()/mega, "beside-Mbit/s")
		})
	}
}

// BenchmarkDelay needs an idle machine. It fails if a ping beside two UDP streams of 3 Mbit/s takes over 100 ms.
func BenchmarkDelay(b *testing.B) {
	const pings = 100
	pod, _, peer := newLAN(b)
	pod.limit(mega, 0)
	socket, err := testenv.InNetNS(pod.netns, func() (net.Conn, error) { return net.Dial("ip4:icmp", peer.address) })
	require.NoError(b, err)
	defer socket.Close()
	pod.saturate(peer, 3*mega)
	pod.saturate(peer, 3*mega)
	var delays []float64
	for n := range byte(pings) {
		time.Sleep(53 * time.Millisecond)
		request := make([]byte, 64)
		reply := make([]byte, 1500)
		copy(request, []byte{8, 0, 0xf7, 0xff - n, 0, 0, 0, n})
		start := time.Now()
		require.NoError(b, socket.SetDeadline(start.Add(150*time.Millisecond)))
		_, _ = socket.Write(request) // A dropped request counts as lost.
		for {
			if _, err := socket.Read(reply); err != nil {
				break
			}
			if icmp := reply[20:]; icmp[0] == 0 {
				require.Equal(b, n, icmp[7], "a reply has come after its deadline")
				delays = append(delays, time.Since(start).Seconds()*1000)
				break
			}
		}
	}
	require.NotEmpty(b, delays)
	slices.Sort(delays)
	b.ReportMetric(delays[len(delays)/2], "median-ms")
	b.ReportMetric(slices.Max(delays), "max-ms")
	b.ReportMetric(float64(pings-len(delays)), "lost-of-100")
	require.LessOrEqual(b, slices.Max(delays), 100.0)
}

// iperf starts a measurement. wait returns the receiver's rate.
func (h *host) iperf(peer *host, direction string, port, seconds int, flags string) (wait func() float64) {
	server := testenv.Command(h.tb, peer.netns, "iperf3", "--server", "--one-off", "--port", fmt.Sprint(port))
	require.NoError(h.tb, server.Start())
	require.Eventually(h.tb, func() bool { return strings.Contains(peer.run("ss -ltn"), fmt.Sprint(":", port)) },
		time.Minute, 10*time.Millisecond)
	var out strings.Builder
	flag := map[string]string{"ingress": "--reverse"}[direction]
	client := testenv.Command(h.tb, h.netns, strings.Fields(
		fmt.Sprintf("iperf3 --json --client %s --port %d --time %d %s %s", peer.address, port, seconds, flag, flags))...)
	client.Stdout = &out
	require.NoError(h.tb, client.Start())
	return func() float64 {
		require.NoError(h.tb, client.Wait(), out.String())
		require.NoError(h.tb, server.Wait())
		var result struct {
			End struct {
				Received struct {
					Rate float64 `json:"bits_per_second"`
				} `json:"sum_received"`
			}
		}
		require.NoError(h.tb, json.Unmarshal([]byte(out.String()), &result))
		return result.End.Received.Rate
	}
}
