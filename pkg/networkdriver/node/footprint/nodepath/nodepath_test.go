// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestNodeReachesItsPods(t *testing.T) {
	forBothKinds(t, func(s *site) {
		s.sysctl(s.node, "ipv4/conf/all/arp_ignore", "1") // as with strictARP of kube-proxy
		first, second := s.newPod(pod4+"/24", pod6+"/64"), s.newPod("192.0.2.11/24")
		pod := first.Attachment.NetNS
		before := s.state()
		toRouter := s.keepOpen(s.node, s.lan, "192.0.2.1")
		s.requireNoPath(s.node, pod, pod4)
		s.requireNoPath(s.node, pod, pod6)

		s.mustPass(first, second)
		require.Equal(s, node4, s.connect(s.node, pod, pod4))
		require.Equal(s, node6, s.connect(s.node, pod, pod6))
		require.Equal(s, node4, s.connect(s.node, second.Attachment.NetNS, "192.0.2.11"))
		require.ElementsMatch(s, []string{pod4, pod6, "192.0.2.11"}, s.routed())
		s.ip(s.lan, "address add fe80::1/64 dev switch")
		require.Eventually(s, func() bool {
			testenv.AdvertiseRouter(s, s.lan, "switch", netip.MustParseAddr("fe80::1"),
				netip.MustParsePrefix("2001:db8:1::/64"))
			return strings.Contains(s.ip(s.node, "address show nic"), "2001:db8:1:")
		}, 20*time.Second, 10*time.Millisecond)
		require.NotContains(s, s.ip(s.node, "address show "+linkName), "inet")
		require.NoError(s, s.mover().RouteDrift(first.PreparedDevice, first.Attachment))
		require.Equal(s, "10.244.0.1", s.connect(pod, s.node, node4), "the pod's own connections stay on eth0")
		require.Equal(s, "192.0.2.1", s.connect(s.lan, pod, pod4))

		toSecond := s.keepOpen(s.node, second.Attachment.NetNS, "192.0.2.11")
		s.mustPass(second)
		require.Equal(s, []string{"192.0.2.11"}, s.routed())
		require.NotContains(s, s.ip(s.node, "neigh show nud permanent"), pod4)
		toSecond()
		s.mustPass()
		isAdvertised := func(line string) bool {
			return strings.Contains(line, "2001:db8:1:") || strings.Contains(line, "proto ra")
		}
		require.Equal(s, before, slices.DeleteFunc(s.state(), isAdvertised))
		toRouter()
	})
}

// answers sends ARP requests and probes for the node's address from the switch, and returns the MAC addresses of all
// answers. The kernel handles frames in order, so an answer for the pod ends the list.
func (s *site) answers() (macs []string) {
	const protocol = unix.ETH_P_ARP>>8 | unix.ETH_P_ARP&0xff<<8
	lan := in(s, s.lan, func() (*net.Interface, error) { return net.InterfaceByName("switch") })
	fd := in(s, s.lan, func() (int, error) { return unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, protocol) })
	defer unix.Close(fd)
	require.NoError(s, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 20}))
	for _, r := range [][2]string{{"192.0.2.1", node4}, {"0.0.0.0", node4}, {"192.0.2.1", pod4}} {
		request := slices.Concat[[]byte]([]byte{0, 1, 8, 0, 6, 4, 0, 1}, lan.HardwareAddr, net.ParseIP(r[0]).To4(),
			make([]byte, 6), net.ParseIP(r[1]).To4())
		require.NoError(s, unix.Sendto(fd, request, 0, &unix.SockaddrLinklayer{
			Protocol: protocol, Ifindex: lan.Index, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
		}))
	}
	for reply := make([]byte, 28); ; {
		_, err := unix.Read(fd, reply)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		require.NoError(s, err)
		if net.IP(reply[14:18]).String() == pod4 {
			slices.Sort(macs)
			return slices.Compact(macs)
		}
		macs = append(macs, net.HardwareAddr(reply[8:14]).String())
	}
}

func TestOnlyTheNICAnswersARP(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	s.mustPass(s.newPod(pod4 + "/24"))
	own := in(s, s.node, func() (*net.Interface, error) { return net.InterfaceByName("nic") })
	require.Equal(t, []string{own.HardwareAddr.String()}, s.answers())

	s.ip(s.node, "link set "+linkName+" arp on")
	s.sysctl(s.node, "ipv4/conf/"+linkName+"/arp_ignore", "0")
	require.Len(t, s.answers(), 2, "an ordinary link answers too")
}

func TestMasqueradedPodKeepsItsPath(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	s.sysctl(s.node, "ipv4/ip_forward", "1")
	s.sysctl(s.node, "ipv6/conf/nic/disable_ipv6", "1") // The switch would return its probes.
	s.ip(s.lan, "link set port type bridge_slave hairpin on")
	in(s, s.node, func() (any, error) {
		var c nftables.Conn
		table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "cni"})
		chain := c.AddChain(&nftables.Chain{Table: table, Name: "out", Type: nftables.ChainTypeNAT,
			Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1},
			&expr.Cmp{Register: 1, Data: []byte("nic\x00")}, &expr.Masq{},
		}})
		return nil, c.Flush()
	})
	row := s.newPod(pod4 + "/24")
	pod := row.Attachment.NetNS
	client, _ := s.newClusterPod()
	earlier := s.keepOpen(client, pod, pod4)

	s.mustPass(row)
	earlier()
	s.ip(s.node, "neigh flush dev nic")
	require.Equal(t, node4, s.connect(client, pod, pod4))
	require.Equal(t, node4, s.connect(s.node, pod, pod4))

	s.sysctl(s.node, "ipv4/conf/"+linkName+"/src_valid_mark", "0")
	s.requireNoPath(client, pod, pod4)
}

func TestForeignAddressesAreNotRouted(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	s.ip(s.node, "link add name other up type veth", "address add 198.51.100.2/24 dev other",
		"address add 192.0.2.3/32 dev lo", "route add 192.0.2.64/28 dev other")
	neighbor, row := s.newPod("192.0.2.11/24"), s.newPod(pod4+"/24")
	leased := func(address string) *tables.DRAAllocation {
		return row.With(func(r *tables.DRAAllocation) {
			attachment := *r.Attachment
			r.Attachment = &attachment
			attachment.IPs = []string{address}
			lease := &types.Lease{Address: netip.MustParsePrefix(address)}
			r.Config.Joined = &types.Network{ReachableFromNode: true, Lease: lease, Detection: v2alpha1.DetectionOff}
		})
	}
	for address, cause := range map[string]string{
		"192.0.2.1/24":    "is a gateway of the node",
		"192.0.2.2/24":    "is the node's own",
		"192.0.2.3/24":    "is the node's own",
		"192.0.2.65/24":   "routes through another interface",
		"198.51.100.9/24": "routes through another interface",
		"192.0.3.9/16":    "it has no address in that subnet on nic",
		"192.0.2.200/25":  "it has no address in that subnet on nic",
		"192.0.2.11/24":   "another pod of the node has that address",
	} {
		s.events = nil
		s.pass(neighbor, leased(address))
		require.False(t, s.pass(neighbor, leased(address)))
		require.Equal(t, []string{"192.0.2.11"}, s.routed(), address)
		require.Len(t, s.events, 1)
		require.Contains(t, s.events[0], "pod2 NotReachableFromNode: network lan has reachableFromNode, but")
		require.Contains(t, s.events[0], cause)
	}

	lease := leased("192.0.2.20/24")
	lease.Attachment.IPs = append(lease.Attachment.IPs, "192.0.2.21/24", "2001:db8::21/64")
	lease.Attachment.Learned = []string{"2001:db8::22/64"}
	s.mustPass(lease)
	require.Equal(t, []string{"192.0.2.20"}, s.routed(), "the network has not given the others")
	lease.Config.Joined.SLAAC = &types.SLAAC{InterfaceID: netip.MustParseAddr("::21")}
	s.mustPass(lease)
	require.Equal(t, []string{"192.0.2.20", "2001:db8::21"}, s.routed())

	s.ip(s.node, "route add 192.0.2.16/28 dev other")
	s.pass(lease)
	require.Equal(t, []string{"2001:db8::21"}, s.routed(), "the node's later route wins")
	lease.Probe.Conflicts = "another host"
	s.pass(lease)
	require.Empty(t, s.routed())
}

func TestPathFollowsTheNodesAddress(t *testing.T) {
	forBothKinds(t, func(s *site) {
		row := s.newPod(pod4 + "/24")
		pod := row.Attachment.NetNS
		s.ip(pod, "neigh add 192.0.2.99 lladdr 02:00:00:00:00:99 dev lan")
		s.mustPass(row)
		require.Contains(s, s.ip(pod, "neigh"), node4+" ")

		s.ip(s.node, "address del "+node4+"/24 dev nic")
		require.False(s, s.pass(row))
		require.NotContains(s, s.ip(s.node, "link"), linkName)
		require.Equal(s, []string{"192.0.2.99"}, strings.Fields(s.ip(pod, "neigh show nud permanent"))[:1])
		require.NotContains(s, s.ip(pod, "neigh show nud permanent"), node4+" ")

		for _, address := range []string{"192.0.2.5", "192.0.2.6"} {
			s.ip(s.node, "address flush dev nic", "address add "+address+"/24 dev nic")
			s.mustPass(row)
			err := s.mover().RouteDrift(row.PreparedDevice, row.Attachment)
			drift, found := errors.AsType[device.RepairableDrift](err)
			require.True(s, found)
			require.NoError(s, drift.Repair(s.Context()))
			require.Equal(s, address, s.connect(s.node, pod, pod4))
		}
	})
}

func TestPassRepairs(t *testing.T) {
	forBothKinds(t, func(s *site) {
		row := s.newPod(pod4+"/24", pod6+"/64")
		pod := row.Attachment.NetNS
		before := s.state()
		toRouter := s.keepOpen(s.node, s.lan, "192.0.2.1")
		unfinished := fmt.Sprintf("link add name %s group %d link nic type %s",
			linkName, linkmark.UnfinishedGroup, s.kind)
		if s.kind == types.DeviceManagerTypeIPvlan {
			unfinished += " mode l2"
		}
		for _, damage := range []struct{ ns, command string }{
			{s.node, unfinished},
			{s.node, "link del " + linkName},
			{s.node, "link set " + linkName + " down"},
			{s.node, "neigh flush dev " + linkName + " nud all"},
			{s.node, fmt.Sprint("route flush table ", linkmark.NodeTable)},
			{s.node, "rule del iif lo"},
			{pod, "neigh flush dev lan nud all"},
		} {
			s.ip(damage.ns, damage.command)
			toRouter()
			s.mustPass(row)
			require.Equal(s, node4, s.connect(s.node, pod, pod4), damage.command)
			require.Equal(s, node6, s.connect(s.node, pod, pod6), damage.command)
		}
		s.ip(s.node, "link del "+linkName, unfinished)
		s.mustPass()
		require.Equal(s, before, s.state())
	})
}

func TestAdviceInVLAN(t *testing.T) {
	for flags, advice := range map[uint32]string{0: "give it one", unix.IFF_NOARP: "create the VLAN's interface"} {
		s := &segment{lower: &netlink.Vlan{LinkAttrs: netlink.LinkAttrs{Name: "nic.30", RawFlags: flags}}}
		require.ErrorContains(t, (&Reconciler{}).refusal(s, &pod{}, netip.MustParseAddr(pod4), false, false), advice)
	}
}

func TestStrictFilterOfIPvlanParent(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	row := s.newPod(pod4 + "/24")
	row.Manager = types.DeviceManagerTypeIPvlan
	require.False(t, s.pass(row))
	require.Contains(t, s.events[0], "sysctl net/ipv4/conf/nic/rp_filter=2")
	s.sysctl(s.node, "ipv4/conf/nic/rp_filter", "2")
	require.False(t, in(s, s.node, func() (bool, error) { return s.reconciler.hasStrictFilter("nic"), nil }))
}

func TestLinkIsNotTheNodesOwnNetwork(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	s.ip(s.node, "route del default")
	s.mustPass(s.newPod(pod4 + "/24"))
	h, err := rtlink.DialPath(s.reconciler.Logger, s.node)
	require.NoError(t, err)
	defer h.Close()
	reason := func() string {
		view, err := hostnet.Scan(hostnet.Kernel{Conn: h}, nil)
		require.NoError(t, err)
		return view.Reason(100)
	}
	require.Empty(t, reason())
	s.ip(s.node, "link add name own link nic type macvlan")
	require.Equal(t, "has the upper device own", reason())
}
