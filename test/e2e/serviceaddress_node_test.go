// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// startDNSSite creates the network lan with the flags, and leaves the addresses with the pod a and b as its standby.
func (e *T) startDNSSite(lan serviceLAN, flags string) *dnsSite {
	s := &dnsSite{T: e, lan: lan}
	e.mustShell("kubectl ndev create lan " + flags + lan.flags())
	s.createService()
	s.startClients()
	s.startServer("a", e.nodes[0])
	s.awaitRoles("a", "")
	s.startServer("b", e.nodes[1])
	s.awaitRoles("a", "b")
	return s
}

func (s *dnsSite) remove() {
	s.mustShell("kubectl delete service dns && kubectl delete pods -l app=dns")
	s.retryShell("kubectl ndev delete lan")
	s.waitNoNetworks()
}

// TestServiceAddressOnNode moves both addresses with each kind of device: by a takeover, and then by plan.
func TestServiceAddressOnNode(t *testing.T) {
	e := startOnRelease(t)
	require.NoError(e, e.ImportDnsmasq(e.ctx))
	lan := e.routeUntaggedLAN()
	move := func(flags string) func(*T) {
		return func(e *T) {
			s := e.startDNSSite(lan, flags)
			setPort := func(port lab.SwitchPort) { require.NoError(e, e.nodes[0].SetSwitchPort(e.ctx, lab.Uplink, port)) }
			s.requireMove("a", "b", v2alpha1.MoveHolderSilent, func() { setPort(lab.SwitchPort{Blocking: true}) })
			setPort(lab.SwitchPort{})
			s.awaitRoles("b", "a")
			s.requireMove("b", "a", v2alpha1.MovePodTerminating, func() { e.mustShell("kubectl delete --wait=false pod b") })
			s.remove()
		}
	}
	e.runSteps([]step{
		{"macvlan", move("--macvlan " + lab.Uplink)},
		{"ipvlan", move("--ipvlan " + lab.Uplink)},
		{"bridge", func(e *T) {
			for _, n := range e.nodes {
				e.onNode(n, "ip link add br0 type bridge && ip link set "+lab.Uplink+" master br0 && ip link set br0 up")
				e.atEnd(func() { e.onNode(n, "ip link del br0") })
			}
			move("--bridge br0")(e)
		}},
		{"VF", move("--sriov " + lab.Uplink + " --vfs 2")},
	})
}

// TestServiceAddressStays checks that a holder that works keeps the addresses, whatever its standby hears.
func TestServiceAddressStays(t *testing.T) {
	const vlan = 100
	e := startOnRelease(t)
	require.NoError(e, e.ImportDnsmasq(e.ctx))
	router, err := e.StartRouter(e.TempDir(), vlan)
	require.NoError(e, err)
	e.stopAtEnd(router)
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" up && modprobe ifb numifbs=0")
	}
	s := e.startDNSSite(serviceLAN{"10.1.0.", "fd00:100::", lab.VLANRouterAddress},
		"--macvlan "+lab.Uplink+" --vlan 100 --bandwidth ingress=1M")
	term := s.status().Term
	stays := func(act func()) {
		s.requireTurns(act, "a")
		s.awaitRoles("a", "b")
		require.Equal(e, term, s.status().Term)
	}

	stays(func() {
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{DroppedVLAN: vlan}))
		e.waitForOutput("kubectl ndev status", "pod b on node2 reaches neither its gateway nor pod a")
		time.Sleep(20 * time.Second)
		require.NoError(e, e.nodes[1].SetSwitchPort(e.ctx, lab.Uplink, lab.SwitchPort{}))
	})
	stays(func() {
		s.flood(30*time.Second, s.status().Holder.Address, s.status().Standby.Address)
		e.waitForOutput("kubectl ndev pod a", "BandwidthIngress")
	})
	stays(func() { keepCoresBusy(e.ctx, 10*time.Minute) })
	s.remove()
}

// flood sends about 10 Mbit/s to each address.
func (s *dnsSite) flood(length time.Duration, addresses ...string) {
	conn, err := testenv.InNetNS(s.NetNS(), func() (*net.UDPConn, error) { return net.ListenUDP("udp4", nil) })
	require.NoError(s, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(s.ctx, length)
	defer cancel()
	payload := make([]byte, 1250)
	for concurrency.Sleep(ctx, 10*time.Millisecond) {
		for i := range 10 * len(addresses) {
			_, err := conn.WriteToUDP(payload, &net.UDPAddr{IP: net.ParseIP(addresses[i%len(addresses)]), Port: 9})
			require.NoError(s, err)
		}
	}
}

func keepCoresBusy(ctx context.Context, length time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	var spinning sync.WaitGroup
	for range runtime.NumCPU() {
		spinning.Go(func() {
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		})
	}
	spinning.Wait()
}
