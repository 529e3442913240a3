// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func (s *segment) needBridgeConntrack() {
	if s.hosts[0].closed {
		s.tb.Skip(ErrNoBridgeConntrack)
	}
}

func forBothBridges(t *testing.T, test func(*testing.T, *segment)) {
	for _, kind := range []string{"guest", "netfilter"} {
		t.Run(kind, func(t *testing.T) { test(t, newSegment(t, "x/a+"+kind+" x/b /outside")) })
	}
}

func TestBridgedGuest(t *testing.T) {
	forBothBridges(t, func(t *testing.T, s *segment) {
		guest := s.hosts[0]
		master, err := Kernel{}.Master(guest.podNetNS, guest.portIndex(t))
		require.NoError(t, err)
		require.True(t, master.IsBridge)
		s.requireAll(outcome("+*"))
		s.enforce()
		if guest.closed {
			t.Log("the kernel cannot filter bridged frames, so all are dropped")
			s.pinNeighbors()
			s.requireAll(outcome("-x/a, -* x/a"))
			return
		}
		for _, c := range []struct{ policy, outcome string }{
			{"policyTypes: [Egress]", "-x/a"},
			{"policyTypes: [Ingress]", "-* x/a"},
			{"ingress: [{from: [{POD(b)}], ports: [{port: 80}]}], egress: [{ports: [{port: 81, protocol: UDP}]}]",
				"-x/a, -* x/a, +x/b x/a TCP/80, +x/a * UDP/81"},
			{"ingress: [{}], egress: [{}]", "+*"},
		} {
			s.enforce(expand("x: POD(a), " + c.policy)...)
			s.requireAll(outcome(c.outcome))
		}
	})
}

func ipPacket(source, destination string, protocol byte, payload ...[]byte) []byte {
	from := netip.MustParseAddr(source)
	body := slices.Concat(payload...)
	addresses := slices.Concat(from.AsSlice(), netip.MustParseAddr(destination).AsSlice())
	if from.Is6() {
		return slices.Concat(bigEndian(unix.ETH_P_IPV6), []byte{0x60, 0, 0, 0}, bigEndian(uint16(len(body))),
			[]byte{protocol, 255}, addresses, body)
	}
	ip := slices.Concat([]byte{0x45, 0}, bigEndian(uint16(20+len(body))), []byte{0, 0, 0, 0, 64, protocol, 0, 0}, addresses)
	sum := 0
	for word := range slices.Chunk(ip, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(ip[10:], ^uint16(sum%0xffff))
	return slices.Concat(bigEndian(unix.ETH_P_IP), ip, body)
}

func datagram(source, destination string, from, to uint16) []byte {
	return ipPacket(source, destination, unix.IPPROTO_UDP, bigEndian(from), bigEndian(to), bigEndian(8), bigEndian(0))
}

func tagged(vlan uint16, frame []byte) []byte {
	return slices.Concat(bigEndian(unix.ETH_P_8021Q), bigEndian(vlan), frame)
}

func arpRequest(etherType uint16, sender string) []byte {
	return slices.Concat(bigEndian(etherType), []byte{0, 1, 8, 0, 6, 4, 0, 1}, make([]byte, 6),
		netip.MustParseAddr(sender).AsSlice(), make([]byte, 10))
}

func neighborDiscovery(icmpType byte, target string) []byte {
	return ipPacket("fe80::1", "ff02::1", unix.IPPROTO_ICMPV6, []byte{icmpType, 0, 0, 0, 0, 0, 0, 0},
		netip.MustParseAddr(target).AsSlice())
}

// packetSocket returns a socket for all frames of the host's interface.
func (h *host) packetSocket(t *testing.T) (fd int) {
	h.enter(t, func() error {
		link, err := net.InterfaceByName("net1")
		if err == nil {
			fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		}
		if err != nil {
			return err
		}
		all := binary.NativeEndian.Uint16(bigEndian(unix.ETH_P_ALL))
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: link.Index})
	})
	require.NoError(t, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(maxWait)))))
	return fd
}

// delivers broadcasts a frame, which starts with its EtherType, and reports whether it arrives before a second frame
// that no rule drops.
func delivers(t *testing.T, from, to *host, frame []byte) (arrived bool) {
	sender := from.packetSocket(t)
	receiver := to.packetSocket(t)
	defer unix.Close(sender)
	defer unix.Close(receiver)
	first := []byte{255, 255, 255, 255, 255, 255, 2, 0, 0, 0, 0, 1}
	second := []byte{255, 255, 255, 255, 255, 255, 2, 0, 0, 0, 0, 2}
	for _, f := range [][]byte{slices.Concat(first, frame), slices.Concat(second, arpRequest(unix.ETH_P_RARP, "0.0.0.0"))} {
		_, err := unix.Write(sender, append(f, make([]byte, max(0, 64-len(f)))...))
		require.NoError(t, err)
	}
	for buffer := make([]byte, len(first)); !bytes.Equal(buffer, second); {
		if _, err := unix.Read(receiver, buffer); err != unix.EINTR {
			require.NoError(t, err)
		}
		arrived = arrived || bytes.Equal(buffer, first)
	}
	return arrived
}

// TestGuestFrames sends the frames that a guest can forge. Each passes without a policy and without the source check.
func TestGuestFrames(t *testing.T) {
	const own, forged, peer, toGuest = "192.0.2.1", "192.0.2.2", "192.0.2.3", true
	const router = "fe80::fe"
	allowed, denied := datagram(own, peer, 1000, 80), datagram(own, peer, 1000, 81)
	frames := []struct {
		name                            string
		inbound                         bool
		frame                           []byte
		passesPolicy, passesSourceCheck bool
	}{
		{"an allowed port", false, allowed, true, true},
		{"another port", false, denied, false, true},
		{"a tag and an allowed port", false, tagged(7, allowed), true, true},
		{"a tag and another port", false, tagged(7, denied), false, true},
		{"a priority tag", false, tagged(0, denied), false, true},
		{"two tags", false, tagged(7, tagged(0, datagram(forged, peer, 1000, 81))), false, false},
		{"three tags", false, tagged(7, tagged(0, tagged(0, datagram(forged, peer, 1000, 81)))), false, false},
		{"an unknown EtherType", false, bigEndian(0x88b5), false, false},
		{"a forged source", false, datagram(forged, peer, 1000, 80), true, false},
		{"a forged source and a tag", false, tagged(7, datagram(forged, peer, 1000, 80)), true, false},
		{"a forged IPv6 source", false, datagram("2001:db8::2", "2001:db8::3", 1000, 80), true, false},
		{"ARP", false, arpRequest(unix.ETH_P_ARP, own), true, true},
		{"an ARP probe", false, arpRequest(unix.ETH_P_ARP, "0.0.0.0"), true, true},
		{"forged ARP", false, arpRequest(unix.ETH_P_ARP, forged), true, false},
		{"a neighbor advertisement", false, neighborDiscovery(136, "2001:db8::1"), true, true},
		{"a forged neighbor advertisement", false, neighborDiscovery(136, "2001:db8::2"), true, false},
		{"a link-local neighbor advertisement", false, neighborDiscovery(136, "fe80::1"), true, true},
		{"an advertisement of the router's address", false, neighborDiscovery(136, router), true, false},
		{"the router's source address", false, datagram(router, "2001:db8::3", 1000, 80), true, false},
		{"a router advertisement", false, neighborDiscovery(134, "::"), true, false},
		{"a DHCP broadcast", false, datagram("0.0.0.0", "255.255.255.255", 68, 67), true, true},
		{"a DHCPv6 request", false, datagram("fe80::1", "ff02::1:2", 546, 547), true, true},
		{"unicast between the ports of DHCP", false, datagram(own, peer, 68, 67), false, true},
		{"a DHCP offer", toGuest, datagram(peer, "192.0.2.77", 67, 68), true, true},
		{"a tag and an allowed port, inbound", toGuest, tagged(7, datagram(peer, own, 2000, 80)), true, true},
		{"a tag and another port, inbound", toGuest, tagged(7, datagram(peer, own, 2000, 81)), false, true},
		{"two tags, inbound", toGuest, tagged(7, tagged(0, datagram(peer, own, 2000, 81))), false, true},
	}
	forBothBridges(t, func(t *testing.T, s *segment) {
		guest, outside := s.hosts[0], s.hosts[2]
		// The hosts must not answer, because conntrack would take their answers for the start of connections.
		testenv.IP(t, guest.netns, "addr flush dev net1")
		testenv.IP(t, outside.netns, "addr flush dev net1")
		guest.table.Routers = []netip.Addr{netip.MustParseAddr(router)}
		const port80 = "[{ports: [{port: 80, protocol: UDP}]}]"
		for _, stage := range []string{"open", "policy", "source check"} {
			guest.table.CheckSource = stage == "source check"
			s.enforce(map[string][]string{"policy": {"x: ingress: " + port80 + ", egress: " + port80}}[stage]...)
			s.needBridgeConntrack()
			for _, f := range frames {
				from := guest
				to := outside
				if f.inbound {
					from, to = to, from
				}
				want := map[string]bool{"open": true, "policy": f.passesPolicy, "source check": f.passesSourceCheck}[stage]
				assert.Equal(t, want, delivers(t, from, to, f.frame), "%s: %s", stage, f.name)
			}
		}
	})
}
