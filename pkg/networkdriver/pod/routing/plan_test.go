// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// lines describes the plan's rules and routes, in the order in which they are applied.
func (p *plan) lines() (lines []string) {
	tables := map[int]string{
		unix.RT_TABLE_MAIN: "main", preferredTable: "preferred", primaryTable: "primary",
		firstTable + p.link.Index: "link", firstSourceTable + p.link.Index*tablesPerLink: "source", 7: "vrf",
	}
	stages := map[stage]string{
		sourceStage: "source", boundStage: "bound", exceptionStage: "exception", preferredStage: "preferred",
		primaryStage: "primary",
	}
	unset := strings.NewReplacer(" from <nil>", "", " to <nil>", "", " via <nil>", "", " src <nil>", "", ` oif ""`, "",
		" suppress -1", "", " metric 0", "")
	for _, r := range p.rules {
		lines = append(lines, unset.Replace(fmt.Sprintf("rule %s from %s to %s oif %q suppress %d: %s",
			stages[stage(r.Protocol)], r.Src, r.Dst, r.OifName, r.SuppressPrefixlen, tables[r.Table])))
	}
	actions := map[routeAction]string{addOrFail: "add", addIfMissing: "ensure", prepend: "prepend", remove: "remove"}
	for _, c := range p.routes {
		lines = append(lines, unset.Replace(fmt.Sprintf("%s %s via %s dev %d src %s metric %d: %s", actions[c.action],
			c.route.Dst, c.route.Gw, c.route.LinkIndex, c.route.Src, c.route.Priority, tables[c.route.Table])))
	}
	return lines
}

func TestPlans(t *testing.T) {
	var builder netipx.IPSetBuilder
	builder.AddPrefix(netip.MustParsePrefix("10.96.0.0/12"))
	cluster, err := builder.IPSet()
	require.NoError(t, err)
	everything := podtest.Route("0.0.0.0/0", "192.0.2.1", 0)
	eth0 := primary{
		addresses: []netip.Addr{netip.MustParseAddr("10.244.1.5")}, families: []int{netlink.FAMILY_V4},
		routes: []netlink.Route{{
			Family: netlink.FAMILY_V4, Table: unix.RT_TABLE_MAIN, LinkIndex: 2,
			Dst: netipx.PrefixIPNet(everything.To), Gw: net.ParseIP("169.254.1.1"),
		}},
	}
	favored := everything
	rail := podtest.Route("10.0.0.0/16", "192.0.2.1", 0)
	favored.Preferred = true
	rail.AlsoInMain = true
	for name, c := range map[string]struct {
		network types.Network
		cni     *types.CNIConfig
		want    []string
	}{
		"a route": {
			types.Network{Routes: []types.Route{everything}}, nil, []string{"add 0.0.0.0/0 via 192.0.2.1 dev 3: main"},
		},
		"a VRF": {
			types.Network{Routes: []types.Route{everything}, Link: &types.LinkSettings{VRF: types.VRF{Name: "a", Table: 7}}},
			nil, []string{"add 0.0.0.0/0 via 192.0.2.1 dev 3: vrf"},
		},
		"a rail": {types.Network{Routes: []types.Route{rail}, PolicyRouting: true}, nil, []string{
			"rule source from 192.0.2.10/32: link",
			`rule bound oif "net1": link`,
			"ensure 192.0.2.0/24 dev 3 src 192.0.2.10: link",
			"add 10.0.0.0/16 via 192.0.2.1 dev 3: link",
			"ensure 10.0.0.0/16 via 192.0.2.1 dev 3 metric 1048579: main",
		}},
		"a preferred route": {types.Network{Routes: []types.Route{favored}}, nil, []string{
			"rule exception to 10.96.0.0/12: main",
			"rule exception to 169.254.0.0/16: main",
			"rule exception suppress 0: main",
			"rule preferred: preferred",
			"add 0.0.0.0/0 via 192.0.2.1 dev 3: preferred",
		}},
		"the default-route of Multus": {
			types.Network{Routes: []types.Route{everything, favored}}, &types.CNIConfig{ReplaceDefaultRoutes: true},
			[]string{
				"rule primary suppress 0: main",
				"rule primary to 10.96.0.0/12: primary",
				"ensure 0.0.0.0/0 via 169.254.1.1 dev 2 metric 2097152: primary",
				"remove 0.0.0.0/0 via 169.254.1.1 dev 2: main",
				"prepend 0.0.0.0/0 via 192.0.2.1 dev 3: main",
			},
		},
		"sbr": {
			types.Network{Routes: []types.Route{everything}}, &types.CNIConfig{SourceRouting: &types.SourceRouting{}},
			[]string{
				"rule source from 192.0.2.10/32: source",
				`rule bound oif "net1": source`,
				"ensure 192.0.2.0/24 dev 3 src 192.0.2.10: source",
				"ensure 0.0.0.0/0 via 192.0.2.1 dev 3: source",
				"remove 192.0.2.0/24 dev 3 src 192.0.2.10: main",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.network.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
			config := types.DeviceConfig{Network: "lan", Joined: &c.network, CNI: c.cni}
			p := planFor(netlink.LinkAttrs{Index: 3, Name: "net1"}, config, eth0, clusterRanges{listed: cluster})
			require.Equal(t, c.network.Addresses, p.addresses)
			require.Equal(t, c.want, p.lines())
		})
	}
}

// A network's route must not fail because the agent has moved Cilium's route to its metric.
func TestPlanSharesTheMetricOfCiliumsRoute(t *testing.T) {
	plan := func(metric, mtuOfEth0 int) []string {
		r := podtest.Route("0.0.0.0/0", "192.0.2.1", metric)
		var eth0 primary
		for _, table := range []int{unix.RT_TABLE_MAIN, primaryTable} {
			eth0.routes = append(eth0.routes, netlink.Route{
				Family: netlink.FAMILY_V4, Table: table, LinkIndex: 2, Priority: 1, MTU: mtuOfEth0,
				Dst: netipx.PrefixIPNet(r.To), Gw: net.ParseIP("10.244.1.1"),
			})
		}
		config := types.DeviceConfig{Network: "lan", Joined: &types.Network{Routes: []types.Route{r}}}
		return planFor(netlink.LinkAttrs{Index: 3, Name: "net1"}, config, eth0, clusterRanges{}).lines()
	}
	require.Equal(t, []string{"prepend 0.0.0.0/0 via 192.0.2.1 dev 3 metric 1: main"}, plan(1, 1450))
	require.Equal(t, []string{"add 0.0.0.0/0 via 192.0.2.1 dev 3 metric 2: main"}, plan(2, 1450))
	require.Equal(t, []string{"add 0.0.0.0/0 via 192.0.2.1 dev 3 metric 1: main"}, plan(1, 0), "another CNI plugin")
}

func TestRoutedLink(t *testing.T) {
	macvlan := func(master int) netlink.Link {
		return &netlink.Macvlan{LinkAttrs: netlink.LinkAttrs{Index: 9, MasterIndex: master}}
	}
	masters := []netlink.Link{
		&netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Index: 1}},
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Index: 2}},
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Index: 3, MasterIndex: 1}},
	}
	for master, want := range []int{9, 0, 2, 0} {
		require.Equal(t, want, routedLink(macvlan(master), bondsOf(masters)), "master %d", master)
	}
}
