// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// recording is a kernel with all modules.
var recording = Kernel{KeepsExamples: true, Logs: true}

func TestProbe(t *testing.T) {
	testenv.Privileged(t)
	kernel, err := Probe()
	require.NoError(t, err)
	require.Equal(t, recording, kernel)
}

func TestPoliciesRecordTheirDrops(t *testing.T) {
	testenv.Privileged(t)
	pod, peer := testenv.Segment(t)
	testenv.IP(t, pod, "address add 192.0.2.1/24 dev net1", "address add 192.0.2.9/24 dev net1")
	testenv.IP(t, peer, "address add 192.0.2.2/24 dev lan")
	own := netip.MustParseAddr("192.0.2.1")
	tables := Tables{Policy: "net1"}
	install := func(layer Layer) {
		_, err := recording.Install(pod, Table{
			Layer: layer, Interface: "net1", Addresses: []netip.Addr{own}, CheckSource: true,
			Rules: netpolicy.Rules{{Isolated: true}, {Isolated: true}},
		})
		require.NoError(t, err)
	}
	send := func(netns, from, to string) {
		conn, err := testenv.InNetNS(netns, func() (net.Conn, error) {
			return (&net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(from)}}).Dial("udp", to)
		})
		require.NoError(t, err)
		_, _ = conn.Write([]byte("x")) // A drop on the way out is an error.
		require.NoError(t, conn.Close())
	}
	install(IP)
	install(Raw)
	testenv.IP(t, pod, "address add 2001:db8::1/64 dev net1 nodad")
	send(peer, "192.0.2.2", "192.0.2.1:80")
	send(pod, "2001:db8::1", "[2001:db8::2]:53")
	send(pod, "192.0.2.9", "192.0.2.2:54")
	_, err := testenv.InNetNS(pod, func() (any, error) {
		return nil, forge.Packet.Send("net1", forge.Host{MAC: make([]byte, 6), IPv4: own}.UDP4())
	})
	require.NoError(t, err)
	install(IP)
	install(Raw)

	counts, err := recording.Counts(pod)
	require.NoError(t, err)
	require.Equal(t, map[traffic.Cause]uint64{
		traffic.PolicyIngress: 1, traffic.PolicyEgress: 1, traffic.StrictSource: 1, traffic.PolicyPacketSocket: 1,
	}, counts[pod].Of(tables))
	require.Empty(t, counts[pod].Of(Tables{Policy: "net2"}))
	examples, err := recording.Examples(pod, tables)
	require.NoError(t, err)
	for n := range examples {
		require.WithinDuration(t, time.Now(), examples[n].Last, time.Minute)
		examples[n].Last = time.Time{}
	}
	udp := func(cause traffic.Cause, etherType uint16, from, to string, port uint16) traffic.Example {
		return traffic.Example{Cause: cause, EtherType: etherType, Source: from, Destination: to, Protocol: unix.IPPROTO_UDP, Port: port}
	}
	require.ElementsMatch(t, []traffic.Example{
		udp(traffic.PolicyIngress, unix.ETH_P_IP, "192.0.2.2", "192.0.2.1", 80),
		udp(traffic.PolicyEgress, unix.ETH_P_IPV6, "2001:db8::1", "2001:db8::2", 53),
		udp(traffic.StrictSource, unix.ETH_P_IP, "192.0.2.9", "192.0.2.2", 54),
		udp(traffic.PolicyPacketSocket, unix.ETH_P_IP, "192.0.2.1", "255.255.255.255", 9),
	}, examples)
}

func TestClosedBridgeHasItsOwnCause(t *testing.T) {
	testenv.Privileged(t)
	pod, peer := testenv.Segment(t)
	testenv.IP(t, pod, "link add br0 type bridge", "link set br0 up", "link set net1 master br0")
	link, err := testenv.InNetNS(pod, func() (*net.Interface, error) { return net.InterfaceByName("net1") })
	require.NoError(t, err)
	_, err = recording.Install(pod, Table{Layer: ClosedBridge, Name: "net1", Index: link.Index})
	if errors.Is(err, ErrNoBridgeFamily) {
		t.Skip(err)
	}
	require.NoError(t, err)
	_, err = testenv.InNetNS(peer, func() (any, error) {
		return nil, forge.Packet.Send("lan", forge.Host{MAC: []byte{2, 0, 0, 0, 0, 1}, IPv4: netip.MustParseAddr("192.0.2.2")}.UDP4())
	})
	require.NoError(t, err)
	counts, err := recording.Counts(pod)
	require.NoError(t, err)
	byCause := counts[pod].Of(Tables{Policy: "net1"})
	require.NotZero(t, byCause[traffic.PolicyBridgeIngress])
	require.Zero(t, byCause[traffic.PolicyIngress])
}
