// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func withGateway(name, address string, routes ...types.Route) types.DeviceConfig {
	config := podtest.WithAddresses(true, append(routes, podtest.Route("0.0.0.0/0", "192.0.2.1", 0))...)
	config.PodIfName = name
	config.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix(address + "/24")}
	return config
}

func (f *lanFixture) requireHops(selector string, hops map[string]string) {
	f.tb.Helper()
	for to, want := range hops {
		require.Contains(f.tb, f.pod.IP("route get "+to+" "+selector), want+" ",
			f.pod.IP("rule", "route show table all"))
	}
}

func TestLongestPrefixOnTheLinkWins(t *testing.T) {
	for name, cni := range map[string]*types.CNIConfig{"claim": nil, "annotation": {}} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			before := f.pod.IP("rule")
			config := withGateway("net1", "192.0.2.10", podtest.Route("198.18.0.0/16", "192.0.2.16", 0),
				podtest.Route("198.18.1.0/28", "192.0.2.28", 0))
			config.CNI = cni
			f.attachNIC(config)
			f.pod.IP("route add 198.18.0.0/15 via 192.0.2.15", "route add 198.18.1.0/24 via 192.0.2.24",
				"link add tunnel up type bridge", "route add 203.0.113.0/24 dev tunnel", "route add 10.96.0.0/12 via 169.254.1.1",
				"address add 192.0.2.99/32 dev net1", "address add 100.64.0.1/32 dev net1")
			hops := map[string]string{
				"198.19.0.1": "via 192.0.2.15", "198.18.0.1": "via 192.0.2.16", "198.18.1.99": "via 192.0.2.24",
				"198.18.1.1": "via 192.0.2.28", "203.0.113.1": "via 192.0.2.1", "10.96.0.1": "via 192.0.2.1",
			}
			for _, selector := range []string{"from 192.0.2.10", "from 192.0.2.99", "oif net1"} {
				f.requireHops(selector, hops)
			}
			f.repair()
			f.requireHops("from 100.64.0.1", hops)
			f.detach(f.dev, config)
			f.host.RequireRestored(f.dev)
			require.Equal(t, before, f.pod.IP("rule"))
		})
	}
}

func TestTwoGatewayLinksFollowOnlyTheirOwnRoutes(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(withGateway("net1", "192.0.2.10"))
	f.attachNIC(withGateway("net2", "192.0.2.11"))
	require.NoError(t, f.examine().Drift)

	f.pod.IP("route add 198.18.0.0/24 via 192.0.2.7 dev net2 protocol bird")
	f.repair()
	f.pod.IP("address add 192.0.2.99/32 dev net2")
	f.repair()
	f.requireHops("from 192.0.2.10", map[string]string{"198.18.0.1": "via 192.0.2.1 dev net1", "192.0.2.7": "dev net1"})
	for _, from := range []string{"from 192.0.2.11", "from 192.0.2.99"} {
		f.requireHops(from, map[string]string{
			"198.18.0.1": "via 192.0.2.7 dev net2", "192.0.2.7": "dev net2", "203.0.113.1": "via 192.0.2.1 dev net2",
		})
	}
	f.pod.IP("route del 198.18.0.0/24")
	f.repair()
	f.requireHops("from 192.0.2.11", map[string]string{"198.18.0.1": "via 192.0.2.1 dev net2"})
}

func TestRoutedAddressOnAVirtualMAC(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", withGateway("net1", "192.0.2.10"))
	f.pod.IP("link add vrrp link net1 address 00:00:5e:00:01:07 up type macvlan", "address add 100.64.0.1/32 dev vrrp")
	f.repair()
	f.requireHops("from 100.64.0.1", map[string]string{"203.0.113.1": "via 192.0.2.1"})
}

func TestPodCannotMultiplyItsRules(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(withGateway("net1", "192.0.2.10"))
	var script []string
	for i := range 25 {
		script = append(script, fmt.Sprintf("address add 100.64.0.%d/32 dev net1", i),
			fmt.Sprintf("route add 198.0.0.0/%d dev net1 table %d", 8+i, routing.FirstTable+f.attached.IfIndex))
	}
	f.pod.IP(script...)
	f.repair()
	require.Less(t, strings.Count(f.pod.IP("rule"), "\n"), routing.MaxGatewayRules+20)
	f.requireHops("from 192.0.2.10", map[string]string{"203.0.113.1": "via 192.0.2.1"})
}

func TestEth0InTheGatewaysSubnetKeepsItsPath(t *testing.T) {
	f := setupLAN(t)
	f.pod.IP("address add 192.0.2.77/32 dev eth0")
	f.attachNIC(withGateway("net1", "192.0.2.10"))
	f.requireHops("from 192.0.2.77", map[string]string{"203.0.113.1": "dev eth0", "192.0.2.7": "dev eth0"})
}

func TestRejectRouteDoesNotHideTheGateway(t *testing.T) {
	for _, reject := range []string{"blackhole 198.0.0.0/8", "unreachable 128.0.0.0/1", "prohibit 198.19.0.0/16"} {
		f := setupLAN(t)
		f.attachNIC(withGateway("net1", "192.0.2.10"))
		require.NoError(t, f.examine().Drift)
		f.pod.IP("route add "+reject, "route add 198.18.0.0/24 via 192.0.2.7")
		f.repair()
		hops := map[string]string{"198.19.0.1": "via 192.0.2.1", "198.18.0.1": "via 192.0.2.7"}
		f.requireHops("from 192.0.2.10", hops)
		f.pod.IP("route del " + reject)
		f.repair()
		f.requireHops("from 192.0.2.10", hops)
	}
}

// The counts of allocations stand for the work, because times vary on a busy machine.
func TestPlanIsLinearInWhatThePodCreates(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", withGateway("net1", "192.0.2.10"))
	created := 0
	workWith := func(links int) float64 {
		var script []string
		for ; created < links; created++ {
			index := 1000 + created
			host := fmt.Sprintf("100.64.%d.%d", created/256, created%256)
			script = append(script,
				fmt.Sprintf("link add name x%d index %[1]d link net1 group %d type macvlan", index,
					routing.GatewayGroup),
				fmt.Sprintf("address add %s/32 dev x%d", host, index),
				fmt.Sprintf("route add %s dev eth0 table 7 metric %d protocol %d", host, index, routing.ReplyProtocol),
				fmt.Sprintf("rule add priority %d from %s lookup %d protocol %d",
					routing.RulePriority, host, routing.FirstTable+index, routing.SourceStage))
		}
		f.pod.IP(script...)
		return testing.AllocsPerRun(1, func() { require.Error(t, f.Mover.RouteDrift(f.dev, f.attached)) })
	}
	few, many := workWith(2*routing.MaxLinks), workWith(8*routing.MaxLinks)
	require.Less(t, many, 5*few)
}

func TestForgedRulesBeyondTheLimitAreLeftAlone(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(withGateway("net1", "192.0.2.10"))
	forge := func(count int) {
		require.NoError(t, f.WithPod(f.pod.Path, func(_, pod *nic.Place) error {
			for range count {
				require.NoError(t, routing.AppendRule(pod, routing.NewRule(netlink.FAMILY_V4, routing.ReplyStage, 7)))
			}
			return nil
		}))
	}
	forge(1)
	require.Error(t, f.examine().Drift)
	forge(routing.MaxOwnRules)
	require.NoError(t, f.examine().Drift)
}

func TestWorkloadRulesAreNotDecoded(t *testing.T) {
	if testing.AllocsPerRun(1, func() {
		for range rtlink.Walk(nil) {
		}
	}) > 0 {
		t.Skip("this build does not inline, so it allocates for the rules that it skips too")
	}
	f := setupLAN(t)
	f.attachNIC(withGateway("net1", "192.0.2.10"))
	work := func() float64 {
		return testing.AllocsPerRun(1, func() { require.NoError(t, f.Mover.RouteDrift(f.dev, f.attached)) })
	}
	const rules = 2000
	before := work()
	script := []string(nil)
	for i := range rules {
		script = append(script, fmt.Sprintf("rule add priority 100 to 11.0.%d.%d lookup 7", i/256, i%256))
	}
	f.pod.IP(script...)
	require.Less(t, work()-before, float64(rules/2))
}
