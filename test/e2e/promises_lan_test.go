// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/e2e/promises"
	"github.com/cilium/networkdriver/test/lab"
)

// This file has the LAN of a site of TestPromises, and the traffic on it.

// trafficInterval is the time between two packets of a continuous stream.
const trafficInterval = 100 * time.Millisecond

// buildLAN gives the node a NIC with addresses, on a LAN with a router, a stranger and a file server.
func (s *promiseSite) buildLAN() {
	s.host = testenv.NetNS(s)
	vlan := 0
	if s.plan.Main.Has(promises.Tagged) {
		vlan = promises.VLANID
	}
	lan, err := s.node.PlugIntoOwnLAN(s.host, vlan)
	require.NoError(s, err)
	s.lan = lan
	s.Cleanup(func() { assert.NoError(s, lan.Close()) })

	link := lan.Tagged
	nodeAddresses := []string{s.OwnSubnet()}
	if vlan == 0 {
		link = lan.Untagged
		nodeAddresses = append(nodeAddresses, s.MainSubnet())
	}
	require.NoError(s, testenv.Command(s, s.host, "sh", "-c", "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding").Run())
	testenv.IP(s, s.host, "link set lo up", "link set "+lan.Untagged+" up", "link set "+link+" up",
		"address add "+s.OwnSubnet()+promises.FileServer+"/24 dev "+lan.Untagged,
		"address add "+s.MainSubnet()+promises.Router+"/24 dev "+link,
		"address add "+s.MainSubnet()+promises.Stranger+"/24 dev "+link,
		"address add "+s.MainPrefix()+"1/64 nodad dev "+link)
	s.startRouter(link)

	nic := lab.Uplink
	undo := "ip -4 address flush dev " + lab.Uplink
	wasDown := !strings.Contains(s.onNode(s.node, "ip link show "+nic), ",UP")
	if wasDown {
		undo += "; ip link set " + nic + " down"
	}
	// A node that took the router's default route would make the NIC its own.
	const acceptRA = "echo %d > /proc/sys/net/ipv6/conf/%s/accept_ra"
	undo += "; " + fmt.Sprintf(acceptRA, 1, nic)
	s.atEnd(func() { s.onNode(s.node, undo) })
	s.onNode(s.node, fmt.Sprintf(acceptRA, 0, nic)+" && ip link set "+nic+" up")
	if s.plan.Main.Has(promises.Bridge) {
		nic = promises.BridgeName
		s.onNode(s.node, fmt.Sprintf("ip link add %[1]s type bridge && %[2]s && ip link set %[3]s master %[1]s && "+
			"ip link set %[1]s up", nic, fmt.Sprintf(acceptRA, 0, nic), lab.Uplink))
	}
	for _, subnet := range nodeAddresses {
		s.onNode(s.node, "ip address add "+subnet+promises.NodeHost+"/24 dev "+nic)
	}
	if s.plan.Main.Has(promises.FromNode) {
		s.onNode(s.node, "ip address add "+s.MainPrefix()+"2/64 nodad dev "+nic)
	}
}

// startRouter serves DHCP, and advertises the main prefix if the main network needs that.
func (s *promiseSite) startRouter(link string) {
	subnet := s.MainSubnet()
	args := []string{
		testenv.Dnsmasq(s), "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=" + link, "--no-ping",
		"--leasefile-ro", "--dhcp-authoritative", "--dhcp-option=option:dns-server," + subnet + ".53",
		"--dhcp-range=" + subnet + promises.FirstLease + "," + subnet + promises.LastLease + ",2h",
	}
	if s.plan.Main.Has(promises.GreedyLease) {
		routes := fmt.Sprintf("10.244.0.0/16,%[1]s,203.0.113.0/24,%[1]s", subnet+promises.Router)
		args = append(args, "--dhcp-option=option:classless-static-route,"+routes)
	}
	if s.plan.Main.Has(promises.SLAAC) {
		args = append(args, "--dhcp-range="+s.MainPrefix()+",ra-only,2h", "--ra-param="+link+",10,1800")
	}
	s.startOnHost(args...)
}

// startOnHost runs a program on the LAN until stop is called or the test ends. output returns what it has printed.
func (s *promiseSite) startOnHost(args ...string) (output func() string, stop func()) {
	log := filepath.Join(s.TempDir(), "log")
	server, err := lab.StartIn(s.host, log, args...)
	require.NoError(s, err)
	stop = sync.OnceFunc(func() { assert.NoError(s, server.Stop()) })
	s.Cleanup(stop)
	return func() string {
		text, err := os.ReadFile(log)
		require.NoError(s, err)
		return string(text[:bytes.LastIndexByte(text, '\n')+1])
	}, stop
}

// pingsFromHost reports whether an address answers a ping from an address of the LAN's hosts.
func (s *promiseSite) pingsFromHost(from, to string) bool {
	return testenv.Command(s, s.host, s.Busybox(), "ping", "-c", "1", "-W", "1", "-I", from, to).Run() == nil
}

// checkLAN checks that the pod and the hosts of its subnets reach each other.
func (s *promiseSite) checkLAN() {
	s.await(promises.PodGetsNetwork, s.app, func() string {
		peers := []string{s.MainSubnet() + promises.Router}
		if !s.plan.Main.Has(promises.Tagged) {
			peers = append(peers, s.MainSubnet()+promises.NodeHost)
		}
		if s.plan.Main.Has(promises.IPv6Subnet, promises.SLAAC) {
			peers = append(peers, s.MainPrefix()+"1")
		}
		for _, peer := range peers {
			out := s.inNetNSOf(s.app, "ping -c 1 -W 1 "+peer)
			if !strings.Contains(out, " 0% packet loss") {
				return out
			}
		}
		if s.plan.Main.Has(promises.FromNode) {
			out := s.onNode(s.node, "ping -c 1 -W 1 "+s.app.address+" 2>&1 || true")
			return problemIf(!strings.Contains(out, " 0% packet loss"), "from the node: "+out)
		}
		return ""
	})
}

// pingApp pings the pod from the router until the returned function is called, which lists the lost pings.
func (s *promiseSite) pingApp() (lost func() string) {
	output, stop := s.startOnHost(s.Busybox(), "ping", "-i", fmt.Sprint(trafficInterval.Seconds()), s.app.address)
	reply := regexp.MustCompile(`seq=(\d+)`)
	awaitReply := func() {
		before := len(reply.FindAllString(output(), -1))
		s.eventually("a reply from the pod", func() string {
			return problemIf(len(reply.FindAllString(output(), -1)) == before, "is missing")
		})
	}
	awaitReply()
	return func() string {
		awaitReply()
		stop()
		var answered []int
		for _, found := range reply.FindAllStringSubmatch(output(), -1) {
			number, err := strconv.Atoi(found[1])
			require.NoError(s, err)
			answered = append(answered, number)
		}
		slices.Sort(answered) // A stalled core can delay a reply beyond the next.
		var gaps []string
		for i, number := range answered[1:] {
			if next := answered[i] + 1; number > next {
				gaps = append(gaps, fmt.Sprintf("the pings %d to %d are lost", next, number-1))
			}
		}
		return strings.Join(gaps, ", ")
	}
}

// echoConnection is a TCP connection on which a host of the LAN sends a stream, and its peer returns it.
type echoConnection struct {
	e      *T
	echoes atomic.Int64
	broken atomic.Pointer[error]
	close  func()
}

// connect opens a connection from the node to an address of the LAN's hosts. enter starts the command of its client.
func (s *promiseSite) connect(name, enter, address string) *echoConnection {
	listener, err := testenv.InNetNS(s.host, func() (*net.TCPListener, error) {
		return net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(address)})
	})
	require.NoError(s, err)
	defer listener.Close()
	daemon := "echo-" + name
	require.NoError(s, s.node.Start(s.ctx, daemon, "sh", "-c", fmt.Sprintf(
		`exec %sbash -c 'until exec 3<>/dev/tcp/%s/%d; do sleep 1; done; exec cat <&3 >&3'`,
		enter, address, listener.Addr().(*net.TCPAddr).Port)))
	s.atEnd(func() { _, _ = s.node.Kill(s.ctx, daemon) })
	require.NoError(s, listener.SetDeadline(time.Now().Add(patience)))
	conn, err := listener.Accept()
	require.NoError(s, err, "the connection of the %s", name)
	s.Cleanup(func() { conn.Close() })

	c := &echoConnection{e: s.T, close: func() {
		conn.Close()
		_, _ = s.node.Kill(s.ctx, daemon) // It may have exited already.
	}}
	go func() {
		for one := []byte{0}; ; time.Sleep(trafficInterval) {
			_, err := conn.Write(one)
			if err == nil {
				_, err = io.ReadFull(conn, one)
			}
			if err != nil {
				c.broken.Store(&err)
				return
			}
			c.echoes.Add(1)
		}
	}()
	return c
}

// problem waits until the connection has carried more data, or has broken.
func (c *echoConnection) problem() string {
	before := c.echoes.Load()
	c.e.eventually("the TCP connection", func() string {
		return problemIf(c.echoes.Load() == before && c.broken.Load() == nil, "carries no data")
	})
	if err := c.broken.Load(); err != nil {
		return fmt.Sprint("the TCP connection has broken: ", *err)
	}
	return ""
}

// taggedFramesProblem broadcasts frames with and without the tag of a VLAN that has no interface, and says whether both
// arrive at an interface. enter starts the command that listens there.
func (s *promiseSite) taggedFramesProblem(enter, ifName string) string {
	untagged := forge.Plain()
	done := make(chan struct{})
	var sender sync.WaitGroup
	defer sender.Wait()
	defer close(done)
	sender.Go(func() {
		for {
			_, err := testenv.InNetNS(s.host, func() (any, error) {
				return nil, forge.Packet.Send(s.lan.Untagged, untagged.Tagged(unix.ETH_P_8021Q, 77), untagged)
			})
			assert.NoError(s, err)
			select {
			case <-done:
				return
			case <-time.After(trafficInterval):
			}
		}
	})
	heard := s.onNode(s.node, fmt.Sprintf(
		"timeout 30 %stcpdump -Z root --immediate-mode -p -e -n -c 4 -i %s ether src %s 2>&1 || true",
		enter, ifName, net.HardwareAddr(untagged[6:12])))
	switch {
	case strings.Contains(heard, "vlan 77"):
		return ""
	case strings.Contains(heard, "4 packets captured"):
		return onlyUntagged
	}
	return "no frames arrive: " + heard
}

const onlyUntagged = "only the untagged frames arrive"

// sendFromHost sends UDP datagrams to the pod, as fast as possible.
func (s *promiseSite) sendFromHost(from string, count, size int) {
	const discard = 9
	conn, err := testenv.InNetNS(s.host, func() (*net.UDPConn, error) {
		return net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(from)})
	})
	require.NoError(s, err)
	defer conn.Close()
	for range count {
		_, err := conn.WriteToUDP(make([]byte, size), &net.UDPAddr{IP: net.ParseIP(s.app.address), Port: discard})
		require.NoError(s, err)
	}
}
