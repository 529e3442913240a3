// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The tests are written with IPv4 addresses, and [family.of] translates them.
const (
	lanSubnet, router, lanHost = "10.88.0.0/24", "10.88.0.1", "10.88.0.2"
	ownNode, otherNode         = "10.88.0.11", "10.88.0.12"
	remoteSubnet, remoteHost   = "10.50.0.0/16", "10.50.0.2"
	podAddress                 = "10.244.1.5"
	// ownService leads to the pod. The other two lead to a pod on the other node.
	ownService, otherService, loadBalancer = "10.96.0.20", "10.96.0.30", "10.88.0.240"
)

// The node ports are these numbers plus a server's port. localPorts keep the client's address, as host ports and
// externalTrafficPolicy Local do. otherPorts lead to the pod on the other node.
const localPorts, clusterPorts, otherPorts = 30000, 31000, 32000

type family int

const ipv4, ipv6 family = 4, 6

var bothFamilies = []family{ipv4, ipv6}

var ipv4Text = regexp.MustCompile(`\b10(\.\d+){3}(/\d+)?`)

// of translates the addresses and nftables keywords in a text.
func (f family) of(text string) string {
	if f == ipv6 {
		text = strings.NewReplacer("ip ", "ip6 ", "0.0.0.0/0", "::/0", "<", "[", ">", "]").Replace(text)
	}
	return ipv4Text.ReplaceAllStringFunc(text, func(found string) string {
		return cmp.Or(assigned[f.literal(found)], f.literal(found))
	})
}

// literal returns an IPv4 address or prefix in the family.
func (f family) literal(text string) string {
	if f == ipv4 {
		return text
	}
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return fmt.Sprint(f.literal(prefix.Addr().String()), "/", 96+prefix.Bits())
	}
	return netip.MustParseAddr("fd00::" + text).String()
}

func (f family) addr(text string) netip.Addr { return netip.MustParseAddr(f.of(text)) }

// ip runs the lines of a script in a namespace, once for each family.
func ip(t *testing.T, netns string, families []family, script string) {
	t.Helper()
	for _, f := range families {
		feed(t, netns, testenv.WithoutDAD(f.of(script)), "ip", fmt.Sprint("-", f), "-batch", "-")
	}
}

func feed(t *testing.T, netns, input string, command ...string) {
	t.Helper()
	cmd := testenv.Command(t, netns, command...)
	cmd.Stdin = strings.NewReader(input + "\n")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", out, input)
}

func newHost(t *testing.T, sysctls ...string) string {
	netns := testenv.NetNS(t)
	prepareHost(t, netns, sysctls...)
	return netns
}

// prepareHost gives a network namespace its servers. A sysctl has the form path=value.
func prepareHost(t *testing.T, netns string, sysctls ...string) {
	defaults := []string{"ipv6/conf/default/accept_dad=0", "ipv4/conf/all/rp_filter=0", "ipv4/conf/default/rp_filter=0"}
	if _, err := os.Stat("/proc/sys/net/bridge"); err == nil { // the result must not depend on the module br_netfilter
		defaults = append(defaults, "bridge/bridge-nf-call-iptables=0", "bridge/bridge-nf-call-ip6tables=0")
	}
	for _, setting := range append(defaults, sysctls...) {
		name, value, _ := strings.Cut(setting, "=")
		_, err := testenv.InNetNS(netns, func() (struct{}, error) {
			return struct{}{}, os.WriteFile("/proc/sys/net/"+name, []byte(value), 0)
		})
		require.NoError(t, err)
	}
	testenv.IP(t, netns, "link set lo up")
	serve(t, netns)
}

// site is everything but the pod under test.
type site struct {
	overlay bool
	// hosts maps the address of each host to its namespace. That of the router also has the LAN's switch.
	hosts map[string]string
	// nic is the nodes' interface on the LAN, and lanSwitch the router's.
	nic, lanSwitch string
	// cilium is nil if the primary network is a model.
	cilium *ciliumCluster
}

// proxyRules does what kube-proxy and the CNI plugin do on node N.
const proxyRules = `table ip cluster {
  chain services {
    ip daddr 10.96.0.20 dnat to 10.244.1.5
    ip daddr { 10.96.0.30, 10.88.0.240 } dnat to 10.244.2.9
    fib daddr type local meta l4proto { tcp, udp } jump ports
  }
  chain ports {
    th dport 31000-32009 meta mark set 0x4000
    meta l4proto { tcp, udp } th dport { 30007, 31007 } dnat to <10.244.1.5>:7
    udp dport { 30009, 31009 } dnat to <10.244.1.5>:9
    meta l4proto { tcp, udp } th dport 32007 dnat to <10.244.2.9>:7
  }
  chain prerouting { type nat hook prerouting priority -100; jump services; }
  chain output { type nat hook output priority -100; jump services; }
  chain postrouting {
    type nat hook postrouting priority 100
    meta mark 0x4000 meta mark set 0 masquerade
    ip saddr 10.244.0.0/16 ip daddr != 10.244.0.0/16 oifname nic masquerade
    ct status dnat ip saddr 10.244.N.0/24 oifname cni0 masquerade
  }
  chain forward { type filter hook forward priority 0; meta l4proto tcp ct state invalid drop; }
  chain sources {
    type filter hook prerouting priority raw
    iifname "lxc*" meta l4proto { tcp, udp } ip saddr != 10.244.N.0/24 drop
  }
}`

func newSite(t *testing.T, overlay bool) *site {
	s := &site{overlay: overlay, hosts: map[string]string{}, nic: "nic", lanSwitch: "switch"}
	both := bothFamilies
	for _, address := range []string{router, lanHost, remoteHost, ownNode, otherNode} {
		s.hosts[address] = newHost(t, "ipv4/ip_forward=1", "ipv6/conf/all/forwarding=1")
	}
	testenv.IP(t, s.hosts[router], "link add switch address 02:00:00:00:00:01 up type bridge mcast_snooping 0")
	ip(t, s.hosts[router], both, "address add 10.88.0.1/24 dev switch\nroute add 10.244.1.0/24 via 10.88.0.11")
	s.addRemoteHost(t)
	for i, address := range []string{lanHost, ownNode, otherNode} {
		testenv.IP(t, s.hosts[router],
			fmt.Sprintf("link add port%d up master switch type veth peer name cable netns %s", i, s.hosts[address]))
		// The NIC is a bridge, so that it can have both ports and subinterfaces.
		testenv.IP(t, s.hosts[address], fmt.Sprintf("link add nic address 02:00:00:00:01:0%d up type bridge mcast_snooping 0", i),
			"link set cable up master nic")
		ip(t, s.hosts[address], both, "address add "+address+"/24 dev nic\nroute add default via 10.88.0.1")
	}
	for n, address := range map[int]string{1: ownNode, 2: otherNode} {
		node := s.hosts[address]
		numbered := strings.NewReplacer("N", fmt.Sprint(n), "O", fmt.Sprint(3-n)).Replace
		if overlay {
			testenv.IP(t, node, "link add cni0 address 02:00:00:00:02:01 up type bridge mcast_snooping 0",
				numbered("link add overlay up type vxlan id 1 dstport 8472 local 10.88.0.1N remote 10.88.0.1O"))
			ip(t, node, both, numbered(`address add 10.244.N.1/24 dev cni0
				address add 10.244.0.N/24 dev overlay
				route add 10.244.O.0/24 via 10.244.0.O`))
		} else {
			ip(t, node, both, numbered("route add 10.244.O.0/24 via 10.88.0.1O"))
		}
		for _, f := range both {
			feed(t, node, strings.NewReplacer("<", "", ">", "").Replace(f.of(numbered(proxyRules))), "nft", "-f", "-")
		}
		s.hosts[numbered("10.244.N.9")] = s.newPod(t, n, 9, both)
	}
	return s
}

func (s *site) addRemoteHost(t *testing.T) {
	testenv.IP(t, s.hosts[router], "link add wan up type veth peer name nic netns "+s.hosts[remoteHost])
	ip(t, s.hosts[router], bothFamilies, "address add 10.50.0.1/24 dev wan")
	ip(t, s.hosts[remoteHost], bothFamilies,
		"link set nic up\naddress add 10.50.0.2/24 dev nic\nroute add default via 10.50.0.1")
}

// newPod returns the namespace of the pod 10.244.NODE.HOST, which has only eth0.
func (s *site) newPod(t *testing.T, node, host int, families []family, sysctls ...string) string {
	numbered := strings.NewReplacer("N", fmt.Sprint(node), "H", fmt.Sprint(host)).Replace
	if s.cilium != nil {
		return s.cilium.newPod(t, node, numbered("10.244.N.H"), sysctls...)
	}
	pod := newHost(t, sysctls...)
	onNode := s.hosts[numbered("10.88.0.1N")]
	peer := numbered(" up type veth peer name eth0 address 02:00:00:00:03:0H netns ") + pod
	if s.overlay {
		testenv.IP(t, onNode, numbered("link add vethH master cni0")+peer)
		ip(t, pod, families, numbered(`link set eth0 up
			address add 10.244.N.H/24 dev eth0
			route add 10.244.0.0/16 via 10.244.N.1
			route add default via 10.244.N.1`))
	} else {
		testenv.IP(t, onNode, numbered("link add lxcH")+peer)
		ip(t, pod, families, numbered(`link set eth0 up
			address add 10.244.N.H/32 dev eth0
			route add 10.244.N.1 dev eth0
			route add default via 10.244.N.1 mtu 1450`))
		ip(t, onNode, families, numbered("address add 10.244.N.1/32 dev lxcH\nroute add 10.244.N.H dev lxcH"))
	}
	t.Cleanup(func() { deleteLink(t, pod, "eth0") })
	return pod
}

// deleteLink frees a link's name and address for the next pod. The kernel removes a namespace only some time later.
func deleteLink(t *testing.T, netns, name string) {
	_, err := testenv.InNetNS(netns, func() (struct{}, error) {
		return struct{}{}, netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}})
	})
	require.NoError(t, err)
}
