// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const maxWait = 30 * time.Second

var probedPorts = []int{80, 81, 82}

// sharedPort is a UDP port that hosts use at both ends of a flow.
const sharedPort = 83

// host is a pod, or a machine outside the cluster if its namespace is empty.
type host struct {
	namespace, name, network string
	// netns has the host's sockets, and podNetNS its rules. They differ for a guest behind a bridge.
	netns, podNetNS string
	// port is the name of the interface if that is a port of a bridge. closed is true if the kernel cannot filter there.
	port   string
	closed bool
	labels map[string]string
	// ports has the named ports by protocol/name.
	ports map[string]int32
	table Table
}

// segment is a bridge with hosts.
type segment struct {
	tb         testing.TB
	hosts      []*host
	namespaces map[string]map[string]string
	protocols  []string
	// attachments has the spec.policy.attachments of each network.
	attachments map[string][]string
}

// newSegment gives the nth host the addresses 192.0.2.n and 2001:db8::n on net1. Pod x/a has the label pod=a, and its
// namespace ns=x. The port "web" is TCP 80, but 81 in pods named b; "dns" is UDP 82. stack, if not empty, builds net1
// from the interface lower. The host x/a+guest is a guest behind a bridge in its pod, and x/a+netfilter is one whose
// bridge passes its packets to br_netfilter. All pods are on the network blue.
func newSegment(tb testing.TB, names string, stack ...string) *segment {
	testenv.Privileged(tb)
	s := &segment{tb: tb, protocols: []string{"TCP", "UDP"}}
	bridge := testenv.NetNS(tb)
	testenv.IP(tb, bridge, "link add name br0 up type bridge mcast_snooping 0")
	if len(stack) == 0 {
		stack = []string{"link set lower name net1"}
	}
	for i, name := range strings.Fields(names) {
		h := &host{netns: testenv.NetNS(tb), ports: map[string]int32{"TCP/web": 80, "UDP/dns": 82}}
		name, kind, isGuest := strings.Cut(name, "+")
		h.network = "blue"
		h.podNetNS = h.netns
		h.namespace, h.name, _ = strings.Cut(name, "/")
		if h.name == "b" {
			h.ports["TCP/web"] = 81
		}
		v4, v6 := fmt.Sprint("192.0.2.", i+1), fmt.Sprint("2001:db8::", i+1)
		h.table = Table{
			Interface: "net1", CheckSource: true, Addresses: []netip.Addr{netip.MustParseAddr(v4), netip.MustParseAddr(v6)},
		}
		testenv.IP(tb, bridge, fmt.Sprintf("link add name port%d up master br0 type veth peer lower netns %s", i, h.netns))
		if isGuest {
			h.moveBehindBridge(tb, kind == "netfilter")
		}
		testenv.IP(tb, h.netns, append(slices.Clone(stack), "link set lo up", "link set net1 up",
			"addr add "+v4+"/24 dev net1", "addr add "+v6+"/64 dev net1 nodad")...)
		for _, port := range probedPorts {
			h.echoUDP(tb, port)
		}
		s.hosts = append(s.hosts, h)
	}
	s.resetLabels()
	return s
}

// moveBehindBridge renames and bridges the pod's link as KubeVirt does, and gives the guest the interface lower.
func (h *host) moveBehindBridge(tb testing.TB, netfilter bool) {
	h.netns = testenv.NetNS(tb)
	h.port = "net1-nic"
	testenv.IP(tb, h.podNetNS, "link add name k6t up type bridge mcast_snooping 0",
		"link set lower name net1-nic master k6t", "link set net1-nic up",
		"link add name tap up master k6t type veth peer lower netns "+h.netns)
	h.useBridgeNetfilter(tb, netfilter)
}

func (h *host) useBridgeNetfilter(tb testing.TB, netfilter bool) {
	for _, name := range []string{"iptables", "ip6tables"} {
		err := h.sysctl(tb, "bridge/bridge-nf-call-"+name, map[bool]string{false: "0", true: "1"}[netfilter])
		if !errors.Is(err, os.ErrNotExist) {
			require.NoError(tb, err)
		} else if netfilter {
			tb.Log("the kernel has no br_netfilter")
		}
	}
}

// sysctl sets a value below net/ in the pod.
func (h *host) sysctl(tb testing.TB, name, value string) (err error) {
	(&host{netns: h.podNetNS}).enter(tb, func() error {
		err = os.WriteFile("/proc/sys/net/"+name, []byte(value), 0)
		return nil
	})
	return err
}

func (s *segment) resetLabels() {
	s.namespaces = map[string]map[string]string{}
	for _, h := range s.pods() {
		h.labels = map[string]string{"pod": h.name}
		s.namespaces[h.namespace] = map[string]string{"ns": h.namespace, "kubernetes.io/metadata.name": h.namespace}
	}
}

func (s *segment) pods() []*host {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h.namespace == "" })
}

func (h *host) enter(tb testing.TB, fn func() error) {
	tb.Helper()
	ns, err := netnamespace.Open(h.netns)
	require.NoError(tb, err)
	defer ns.Close()
	require.NoError(tb, kernel.OnOwnThread(func() error {
		if err := unix.Setns(ns.FD, unix.CLONE_NEWNET); err != nil {
			return err
		}
		return fn()
	}))
}

func (h *host) echoUDP(tb testing.TB, port int) {
	for _, network := range []string{"udp4", "udp6"} {
		var conn *net.UDPConn
		h.enter(tb, func() (err error) { conn, err = net.ListenUDP(network, &net.UDPAddr{Port: port}); return err })
		raw, err := conn.SyscallConn()
		require.NoError(tb, err)
		require.NoError(tb, raw.Control(func(fd uintptr) { assert.NoError(tb, unix.BindToDevice(int(fd), "net1")) }))
		tb.Cleanup(func() { conn.Close() })
		go func() {
			for buffer := make([]byte, 8192); ; {
				n, from, err := conn.ReadFromUDPAddrPort(buffer)
				if err != nil {
					return
				}
				_, _ = conn.WriteToUDPAddrPort(buffer[:n], from)
			}
		}()
	}
}

// pinNeighbors lets probes reach the rules of a closed host, which drop ARP and neighbor discovery too.
func (s *segment) pinNeighbors() {
	for _, h := range s.hosts {
		var link *net.Interface
		h.enter(s.tb, func() (err error) { link, err = net.InterfaceByName("net1"); return err })
		for _, other := range s.hosts {
			if other != h && (h.closed || other.closed) {
				const pin = "neigh replace %s lladdr %s dev net1"
				testenv.IP(s.tb, other.netns, fmt.Sprintf(pin, h.table.Addresses[0], link.HardwareAddr),
					fmt.Sprintf(pin, h.table.Addresses[1], link.HardwareAddr))
			}
		}
	}
}

// probe is an attempt to connect.
type probe struct {
	from, to       *host
	source, target netip.Addr
	protocol       string
	port           int
	// device is the interface to send from. freebind sends from source although the host does not have it.
	device   string
	freebind bool
}

func (p probe) String() string {
	return fmt.Sprintf("%s/%s %s/%s %s/%d v%d", p.from.namespace, p.from.name, p.to.namespace, p.to.name, p.protocol,
		p.port, map[bool]int{true: 4, false: 6}[p.target.Is4()])
}

func sockaddr(addr netip.Addr, port int) (int, unix.Sockaddr) {
	if addr.Is4() {
		return unix.AF_INET, &unix.SockaddrInet4{Addr: addr.As4(), Port: port}
	}
	return unix.AF_INET6, &unix.SockaddrInet6{Addr: addr.As16(), Port: port}
}

// open returns the probe's socket. That of a probe of sharedPort is ready to receive the opposite probe.
func (p probe) open() (int, error) {
	kind := map[string][2]int{
		"TCP": {unix.SOCK_STREAM, 0}, "UDP": {unix.SOCK_DGRAM, 0}, "SCTP": {unix.SOCK_STREAM, unix.IPPROTO_SCTP},
	}[p.protocol]
	domain, target := sockaddr(p.target, p.port)
	fd, err := unix.Socket(domain, kind[0]|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, kind[1])
	if err != nil {
		return 0, err
	}
	if err = unix.BindToDevice(fd, p.device); p.freebind {
		_, source := sockaddr(p.source, 0)
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1), unix.Bind(fd, source))
	}
	if p.port == sharedPort {
		_, source := sockaddr(p.source, sharedPort)
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Bind(fd, source),
			unix.Connect(fd, target))
	}
	return fd, err
}

// start sends the first packet. The socket becomes readable when the answer arrives: an echo for UDP, and otherwise the
// refusal of the closed port.
func (p probe) start(fd int) error {
	_, target := sockaddr(p.target, p.port)
	err := unix.Connect(fd, target)
	if err == nil {
		_, err = unix.Write(fd, make([]byte, 1+map[int]int{81: 3000}[p.port])) // port 81 gets fragments
	}
	if err == unix.EINPROGRESS || err == unix.EPERM || err == unix.ECONNREFUSED {
		return nil
	}
	return err
}

func (s *segment) drops() (sum int) {
	for _, h := range s.pods() {
		drops, err := Kernel{}.Drops(h.podNetNS, "net1")
		assert.NoError(s.tb, err)
		sum += int(drops[netpolicy.Ingress] + drops[netpolicy.Egress])
	}
	return sum
}

// requireAll probes every port between all hosts in both families.
func (s *segment) requireAll(allowed func(probe) bool) {
	s.tb.Helper()
	s.require(allowed, s.probes(s.protocols, probedPorts...)...)
}

// probes returns a probe of each port between all hosts in both families.
func (s *segment) probes(protocols []string, ports ...int) (probes []probe) {
	for _, from := range s.hosts {
		for _, to := range s.hosts {
			for family, target := range to.table.Addresses {
				for _, protocol := range protocols {
					for _, port := range ports {
						if source := from.table.Addresses[family]; from != to {
							probes = append(probes, probe{from, to, source, target, protocol, port, "net1", false})
						}
					}
				}
			}
		}
	}
	return probes
}

// flows returns the probes of sharedPort. Each is the answer to the opposite one.
func (s *segment) flows() []probe { return s.probes([]string{"UDP"}, sharedPort) }

// require waits until each allowed probe has its answer and a drop was counted for each of the others.
func (s *segment) require(allowed func(probe) bool, probes ...probe) {
	s.tb.Helper()
	wantDrops := s.drops()
	want := make([]bool, len(probes))
	sockets := make([]unix.PollFd, len(probes))
	for _, h := range s.hosts {
		h.enter(s.tb, func() error {
			for i, p := range probes {
				if p.from != h {
					continue
				}
				fd, err := p.open()
				if err != nil {
					return fmt.Errorf("%s: %w", p, err)
				}
				want[i] = allowed(p)
				sockets[i] = (unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
				if !want[i] {
					wantDrops++
				}
			}
			return nil
		})
	}
	defer func() {
		for _, socket := range sockets {
			unix.Close(int(socket.Fd))
		}
	}()
	for i, p := range probes {
		require.NoError(s.tb, p.start(int(sockets[i].Fd)), p)
	}
	require.EventuallyWithT(s.tb, func(c *assert.CollectT) {
		assert.GreaterOrEqual(c, s.drops(), wantDrops, "counted drops")
		_, err := unix.Poll(sockets, 0)
		require.NoError(c, err)
		var wrong []string
		for i, p := range probes {
			if answered := sockets[i].Revents != 0; answered != want[i] {
				wrong = append(wrong, fmt.Sprintf("%s answered=%t", p, answered))
			}
		}
		assert.Empty(c, wrong[:min(len(wrong), 12)])
	}, maxWait, 20*time.Millisecond)
}
