// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// forEachGateway runs a test with a static gateway and with leases, under a strict reverse path filter. No scan of the
// agent runs, so the kernel alone must follow the workload.
func forEachGateway(t *testing.T, test func(*testing.T, scenario, *site)) {
	t.Parallel()
	both := []family{ipv4, ipv6}
	static := scenario{plainPod: plainPod{families: both, rpFilter: 1}, kind: "macvlan", lanFamilies: both, routing: policyRouting}
	leased := static
	mixed := static
	leased.dhcp = true
	leased.routing = subnetOnly
	leased.lanFamilies = both[:1]
	mixed.dhcp = true
	mixed.kind = "NIC"
	for name, s := range map[string]scenario{"static": static, "lease": leased, "lease with policy routing": mixed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, s, newSite(t, false))
		})
	}
}

// runDaemon runs a program of a Debian package until the test ends. DIR in the command has the file config.
func runDaemon(t *testing.T, netns, pkg, command, config string) (stop func()) {
	testenv.Debian(t)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600))
	args := strings.Fields(strings.ReplaceAll(command, "DIR", dir))
	program, err := lab.DebianCommand(t.Context(), pkg, "usr/sbin/"+args[0])
	require.NoError(t, err)
	cmd := testenv.Command(t, netns, append(program, args[1:]...)...)
	log := &testenv.LogBuffer{}
	cmd.Dir = dir
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.WaitDelay = *patience
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() {
			t.Log(log)
		}
	})
	return func() { require.NoError(t, cmd.Cancel()) }
}

func awaitOutput(t *testing.T, netns, command, want string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { assert.Contains(c, testenv.IP(t, netns, command), want) },
		*patience, 50*time.Millisecond)
}

func serviceReply(f family) path {
	return path{f, "tcp", lanHost, false, ownNode, localPorts + serverPort}
}

// The LAN host is a second router, and the gateway does not know the address behind it.
func TestBIRD(t *testing.T) {
	const behind, command = "10.60.0.1", "bird -f -c config -s socket"
	forEachGateway(t, func(t *testing.T, s scenario, site *site) {
		s.start(t, site)
		pod := site.hosts[podAddress]
		ip(t, site.hosts[lanHost], s.lanFamilies, "address add "+behind+" dev lo")
		site.hosts[behind] = site.hosts[lanHost]
		config := func(id int, local, peer, protocol string) string {
			text := fmt.Sprintf("log stderr all; router id %d; protocol device {}\n", id)
			for _, f := range s.lanFamilies {
				text += strings.ReplaceAll(f.of(fmt.Sprintf(`protocol %s
					protocol bgp { local %s as %d; neighbor %s external; connect delay time 1; connect retry time 1;
						FAMILY { import all; export all; }; }
				`, protocol, local, id, peer)), "FAMILY", fmt.Sprint("ipv", f))
			}
			return text
		}
		withdraw := runDaemon(t, site.hosts[lanHost], "bird2", command,
			config(65001, lanHost, s.lanAddress(), "static { FAMILY; route 10.60.0.0/24 blackhole; }"))
		runDaemon(t, pod, "bird2", command, config(65002, s.lanAddress(), lanHost, "kernel { FAMILY { export all; }; }"))
		for _, f := range s.lanFamilies {
			awaitOutput(t, pod, f.of("route get "+behind), f.of("via "+lanHost+" "))
			site.requirePaths(t, path{f, "tcp", podAddress, false, behind, serverPort},
				path{f, "tcp", behind, true, s.lanAddress(), serverPort},
				path{f, "tcp", remoteHost, false, s.lanAddress(), serverPort}, serviceReply(f))
		}
		withdraw()
		for _, f := range s.lanFamilies {
			awaitOutput(t, pod, f.of("route get "+behind+" from "+s.lanAddress()), f.of("via "+router+" "))
		}
	})
}

func TestKeepalived(t *testing.T) {
	const onVirtualMAC = "10.88.0.101"
	forEachGateway(t, func(t *testing.T, s scenario, site *site) {
		a := s.start(t, site)
		var paths []path
		config := "global_defs {\nvrrp_version 3\n}\n"
		add := func(f family, address, option string) {
			paths = append(paths, path{f, "tcp", lanHost, false, address, serverPort},
				path{f, "tcp", remoteHost, false, address, serverPort}, serviceReply(f))
			config += fmt.Sprintf(`vrrp_instance i%d {
				interface lan
				virtual_router_id %[1]d
				advert_int 0.05
				%s
				virtual_ipaddress {
					%s
				}
			}
			`, len(paths), option, f.of(address))
		}
		for _, f := range s.lanFamilies {
			add(f, floating, "")
		}
		add(ipv4, onVirtualMAC, "use_vmac")
		runDaemon(t, site.hosts[podAddress], "keepalived",
			"keepalived --dont-fork --log-console --no-syslog --vrrp -f DIR/config -p DIR/pid -r DIR/vrrp", config)
		for _, address := range []string{floating, onVirtualMAC} {
			awaitOutput(t, site.hosts[podAddress], "address", address)
		}
		site.requirePaths(t, paths...)
		a.scan(t)
		site.requirePaths(t, paths...)
	})
}

// receivesFeed reports whether the pod gets a multicast datagram of the remote host. The router sends it in that host's
// name, because not every kernel can route multicast.
func (s *site) receivesFeed(t *testing.T, wait time.Duration) bool {
	group := &net.UDPAddr{IP: net.IPv4(239, 1, 1, 1), Port: 5000}
	receiver, err := testenv.InNetNS(s.hosts[podAddress], func() (*net.UDPConn, error) {
		lan, err := net.InterfaceByName("lan")
		if err != nil {
			return nil, err
		}
		return net.ListenMulticastUDP("udp4", lan, group)
	})
	require.NoError(t, err)
	defer receiver.Close()
	sender, err := testenv.InNetNS(s.hosts[router], func() (int, error) {
		return unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	})
	require.NoError(t, err)
	defer unix.Close(sender)
	require.NoError(t, unix.SetsockoptInt(sender, unix.IPPROTO_IP, unix.IP_TRANSPARENT, 1))
	require.NoError(t, unix.BindToDevice(sender, "switch"))
	require.NoError(t, unix.Bind(sender, &unix.SockaddrInet4{Addr: ipv4.addr(remoteHost).As4()}))
	for end := time.Now().Add(wait); time.Now().Before(end); {
		require.NoError(t, unix.Sendto(sender, []byte{0}, 0, &unix.SockaddrInet4{Addr: [4]byte(group.IP.To4()), Port: group.Port}))
		require.NoError(t, receiver.SetDeadline(time.Now().Add(50*time.Millisecond)))
		if _, err := receiver.Read(make([]byte, 1)); err == nil {
			return true
		}
	}
	return false
}

func TestRoutedFeed(t *testing.T) {
	type spec = v2alpha1.CiliumNetworkDriverNetworkSpec
	forEachGateway(t, func(t *testing.T, s scenario, site *site) {
		run := func(name string, multicast, arrives bool, edit func(*spec)) {
			t.Run(name, func(t *testing.T) {
				s.multicast = multicast
				s.edit = edit
				s.start(t, site)
				site.requirePaths(t, path{ipv4, "tcp", remoteHost, false, s.lanAddress(), serverPort})
				wait := map[bool]time.Duration{true: *patience, false: time.Second / 5}[arrives]
				require.Equal(t, arrives, site.receivesFeed(t, wait))
				require.Contains(t, testenv.IP(t, site.hosts[podAddress], "route get "+remoteHost), "dev eth0")
			})
		}
		run("multicast", true, true, nil)
		run("only a gateway", false, false, nil)
		run("strict by choice", true, false, func(n *spec) { n.Interface = &v2alpha1.NetworkInterface{RPFilter: new(int32(1))} })
		if !s.dhcp {
			run("route to the source", true, true,
				func(n *spec) { n.Routes = append(n.Routes, v2alpha1.NetworkRoute{To: remoteSubnet}) })
		}
	})
}
