// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/traffic"
)

var host = forge.Host{MAC: make([]byte, 6), IPv4: netip.MustParseAddr("192.0.2.1"), IPv6: netip.MustParseAddr("2001:db8::1")}

func TestOnlyHeadersLeave(t *testing.T) {
	tcp := []byte{12: 6 << 4, 23: 0}
	laterFragment := host.Packet4(unix.IPPROTO_UDP)
	laterFragment[21] = 1
	for name, headers := range map[string]forge.Frame{
		"UDP": host.UDP4(), "tagged": host.UDP6().Tagged(unix.ETH_P_8021Q, 7), "ARP": host.ARP(host),
		"TCP": host.Packet4(unix.IPPROTO_TCP, tcp...), "ping": host.Packet4(unix.IPPROTO_ICMP, make([]byte, 8)...),
		"extension": host.Packet6(unix.IPPROTO_DSTOPTS, 1, slices.Concat([]byte{0: unix.IPPROTO_TCP, 7: 0}, tcp)...),
		"fragment":  laterFragment, "GRE": host.Packet4(unix.IPPROTO_GRE), "unknown": host.Ethernet(0x88b5),
	} {
		q := newQueue(0)
		frame := headers.Marked("payload")
		q.add(traffic.Frame{Data: frame}, "")
		require.Equal(t, []byte(headers), q.frames[0].Data, name)
		for n := range frame { // A pod can send any part of a frame.
			q.add(traffic.Frame{Data: frame[:n]}, "")
		}
	}
}

func TestSlowClientMissesFrames(t *testing.T) {
	q := newQueue(traffic.MaxSnapLength)
	frame := traffic.Frame{Data: make([]byte, 64<<10)}
	for range 100 {
		q.add(frame, "")
	}
	frames, missed := q.take()
	require.Len(t, frames, batchMemory/(len(frame.Data)+frameMemory))
	require.EqualValues(t, 100-len(frames), missed)
}
