// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// sender is a running pod that sends raw frames.
type sender struct {
	*realDriver
	*sandbox
	host forge.Host
}

func newSender(b *testing.B) sender {
	testenv.Privileged(b)
	c := startCluster(b)
	d := c.installRealDriver(netip.MustParsePrefix(peersSubnet))
	node := c.addRealNode("node")
	d.startAgent(node, *agentProgram)
	s := sender{realDriver: d, sandbox: c.newSandbox(node)}
	d.place(s.sandbox, metav1.NamespaceDefault, network, 1)
	require.NoError(b, d.start(s.sandbox))
	link, err := s.links.LinkByName(podIfName)
	require.NoError(b, err)
	s.host.MAC = link.Attrs().HardwareAddr
	s.host.IPv4, _ = s.awaitAddress() // It has succeeded in start.
	return s
}

// flood sends the frames again and again from one thread, with a pause after each round. stop returns how many it sent.
func (s sender) flood(frames []forge.Frame, pause time.Duration) (stop func() int) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	sent := 0
	running.Go(func() {
		_, err := testenv.InNetNS(s.path, func() (any, error) {
			return nil, forge.Flood(podIfName, frames, func() bool { sent += len(frames); time.Sleep(pause); return !stopped.Load() })
		})
		assert.NoError(s.tb, err)
	})
	return func() int { stopped.Store(true); running.Wait(); return sent }
}

// BenchmarkFloodingPod measures what a pod that sends forged frames from one thread costs the API server, and the start
// of other pods. Each frame has another source, and there are four causes.
func BenchmarkFloodingPod(b *testing.B) {
	const floodTime, starts = 110 * time.Second, 21
	s := newSender(b)
	var frames []forge.Frame
	for addr := netip.MustParseAddr("198.51.100.0"); len(frames) < 1000; addr = addr.Next() {
		other := forge.Host{MAC: s.host.MAC, IPv4: addr}
		frames = append(frames, other.UDP4(), other.ARP(other), other.Packet4(112),
			forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, addr.As4()[3]}, IPv4: addr}.UDP4())
	}
	writes := func() int {
		audit, err := os.ReadFile(s.plane.AuditLog())
		require.NoError(b, err)
		count := 0
		for line := range bytes.Lines(audit) {
			has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
			if has(fmt.Sprintf(`"username":%q`, agentUser)) && (has(`"verb":"create"`) || has(`"verb":"patch"`) || has(`"verb":"update"`)) {
				count++
			}
		}
		return count
	}
	time.Sleep(5 * time.Second) // The writes of the pod's start end.
	before := writes()
	stop := s.flood(frames, 0)
	time.Sleep(floodTime)
	b.ReportMetric(float64(stop())/floodTime.Seconds(), "dropped/s")
	b.ReportMetric(float64(writes()-before), "writes-in-110s")
	claim := s.pods[s.sandbox].claim
	claim, err := s.admin.ResourceV1().ResourceClaims(claim.Namespace).Get(b.Context(), claim.Name, metav1.GetOptions{})
	require.NoError(b, err)
	require.Contains(b, fmt.Sprint(claim.Status.Devices[0].Conditions), "FramesDropped")

	var quiet, flooded []time.Duration
	timeStart := func(during func() (stop func() int)) time.Duration {
		other := s.newSandbox(s.node)
		s.place(other, metav1.NamespaceDefault, network, 1)
		defer during()()
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		require.NoError(b, s.realDriver.start(other))
		return time.Since(began)
	}
	for range starts {
		quiet = append(quiet, timeStart(func() func() int { return func() int { return 0 } }))
		flooded = append(flooded, timeStart(func() func() int { return s.flood(frames, 0) }))
	}
	b.ReportMetric(middle(quiet).Seconds()*1000, "quiet-start-ms")
	b.ReportMetric(middle(flooded).Seconds()/middle(quiet).Seconds(), "start-ratio")
	b.ReportMetric(0, "ns/op")
}

func middle(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

// BenchmarkCapture measures how many frames of 128 bytes a second reach a client of the agent's socket, from a pod that
// sends as fast as one thread can, and from one that pauses.
func BenchmarkCapture(b *testing.B) {
	const captureTime = 5 * time.Second
	s := newSender(b)
	frame := s.host.Packet4(253, make([]byte, 128-34)...).To(net.HardwareAddr{2, 0, 0, 0, 0, 1})
	client := debug.NewClient(filepath.Join(s.agents[s.node].kubelet.root, "dbg.sock"))
	for name, pause := range map[string]time.Duration{"flood": 0, "paced": time.Millisecond} {
		stream, out := io.Pipe()
		go func() {
			out.CloseWithError(client.Tap(context.Background(), traffic.Request{
				Pod: s.pods[s.sandbox].sandbox.Uid, SnapLength: traffic.MaxSnapLength, Duration: captureTime,
			}, out))
		}()
		kept := 0
		missed := uint64(0)
		stop := s.flood(slices.Repeat([]forge.Frame{frame}, 100), pause)
		require.NoError(b, traffic.Read(stream, func(batch traffic.Batch) error {
			kept = kept + len(batch.Frames)
			missed = missed + batch.Missed
			return nil
		}))
		b.ReportMetric(float64(stop())/captureTime.Seconds(), name+"-sent/s")
		b.ReportMetric(float64(kept)/captureTime.Seconds(), name+"-kept/s")
		b.ReportMetric(float64(missed)/captureTime.Seconds(), name+"-missed/s")
	}
	b.ReportMetric(s.peakMiB(s.agents[s.node].pid), "peak-MiB")
	b.ReportMetric(0, "ns/op")
}
