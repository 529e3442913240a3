// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Each server answers with the client's address. The UDP server on plainPort lets the kernel choose the source address
// of its answer, and that on serverPort uses IP_PKTINFO.
const serverPort, plainPort = 7, 9

func serve(t *testing.T, netns string) {
	listener, err := testenv.InNetNS(netns, func() (*net.TCPListener, error) {
		return net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv6unspecified, Port: serverPort})
	})
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			fmt.Fprint(conn, conn.RemoteAddr().(*net.TCPAddr).IP)
			conn.Close()
		}
	}()
	for port, packetInfo := range map[int]int{serverPort: 1, plainPort: 0} {
		config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
			controlErr := raw.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, packetInfo)
			})
			return errors.Join(controlErr, err)
		}}
		conn, err := testenv.InNetNS(netns, func() (net.PacketConn, error) {
			return config.ListenPacket(t.Context(), "udp", fmt.Sprint("[::]:", port))
		})
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		go answer(conn.(*net.UDPConn))
	}
}

func answer(conn *net.UDPConn) {
	for {
		info := make([]byte, unix.CmsgSpace(unix.SizeofInet6Pktinfo))
		_, length, _, client, err := conn.ReadMsgUDP(make([]byte, 1), info)
		if err != nil {
			return
		}
		clear(info[unix.CmsgLen(net.IPv6len):]) // without an interface, the routes decide
		_, _, _ = conn.WriteMsgUDP([]byte(client.IP.String()), info[:length], client)
	}
}

// path leads from a host to a server.
type path struct {
	family   family
	protocol string
	// from is the address of the client's host. If bound is true, the client uses it as its source address.
	from  string
	bound bool
	to    string
	port  int
}

// probe returns the client's address as the server sees it, or the zero address if no answer arrives in time.
func (p path) probe(netns string, patience time.Duration) (seen netip.Addr) {
	var source net.IP
	if p.bound {
		source = p.family.addr(p.from).AsSlice()
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: source}}
	if p.protocol == "udp" {
		dialer.LocalAddr = &net.UDPAddr{IP: source}
	}
	// A new link can lose its first packets.
	for wait := 50 * time.Millisecond; wait < patience && !seen.IsValid(); wait *= 2 {
		dialer.Deadline = time.Now().Add(wait)
		conn, err := testenv.InNetNS(netns, func() (net.Conn, error) {
			return dialer.Dial(p.protocol, netip.AddrPortFrom(p.family.addr(p.to), uint16(p.port)).String())
		})
		if err != nil {
			continue
		}
		_ = conn.SetDeadline(dialer.Deadline)
		if p.protocol == "udp" {
			_, _ = conn.Write([]byte{0})
		}
		text := make([]byte, 64)
		n, _ := conn.Read(text)
		conn.Close()
		seen, _ = netip.ParseAddr(string(text[:n]))
	}
	return seen
}

// byClient sorts the paths, because a change of the client is slow on the real Cilium.
func byClient(paths []path) []path {
	return slices.SortedStableFunc(slices.Values(paths), func(a, b path) int { return strings.Compare(a.from, b.from) })
}

func (s *site) probe(t *testing.T, p path) (seen netip.Addr) {
	if s.cilium == nil {
		return p.probe(s.hosts[p.from], *patience)
	}
	s.cilium.enter(t, p.from)
	// A Service refuses clients until it has the new pod.
	for end := time.Now().Add(*patience); !seen.IsValid() && time.Now().Before(end); {
		seen = p.probe(s.hosts[p.from], time.Second)
		if !seen.IsValid() {
			concurrency.Sleep(t.Context(), 50*time.Millisecond)
		}
	}
	return seen
}

func (s *site) requirePaths(t *testing.T, paths ...path) {
	t.Helper()
	for _, p := range byClient(paths) {
		if !s.probe(t, p).IsValid() {
			t.Fatalf("%+v does not work. The pod has:\n%s", p,
				testenv.IP(t, s.hosts[podAddress], "rule", "route show table all type unicast"))
		}
	}
}

// ordinaryPaths returns the paths to and from a pod that has only eth0.
func ordinaryPaths(f family) (all []path) {
	add := func(from string, bound bool, to string, ports int) {
		all = append(all, path{f, "tcp", from, bound, to, ports + serverPort}, path{f, "udp", from, bound, to, ports + serverPort})
		if from != podAddress {
			all = append(all, path{f, "udp", from, bound, to, ports + plainPort})
		}
	}
	cluster := []string{ownNode, otherNode, "10.244.1.9", "10.244.2.9"}
	for _, peer := range cluster {
		add(peer, false, ownService, 0)
	}
	add(ownNode, true, podAddress, 0)
	for _, peer := range append(cluster, lanHost, remoteHost) {
		add(peer, false, podAddress, 0)
		add(peer, false, ownNode, localPorts)
		add(peer, false, ownNode, clusterPorts)
		add(peer, false, otherNode, clusterPorts)
		add(podAddress, false, peer, 0)
		add(podAddress, true, peer, 0)
	}
	add(podAddress, false, otherService, 0)
	add(podAddress, false, loadBalancer, 0)
	add(podAddress, false, ownNode, otherPorts)
	add(podAddress, false, otherNode, otherPorts)
	return all
}
