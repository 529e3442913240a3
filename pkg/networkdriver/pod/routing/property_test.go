// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// familyValues are the values that a random configuration is drawn from. Each list has some that must be refused.
type familyValues struct{ subnets, nextHops, destinations []string }

var randomValues = []familyValues{{
	subnets: []string{"192.0.2.10/24", "192.0.2.10/29", "192.0.2.10/31", "192.0.2.10/32"},
	nextHops: []string{
		"", "", "", "192.0.2.9", "192.0.2.11", "192.0.2.15", "192.0.2.1", "203.0.113.1", "169.254.1.1", "0.0.0.0",
		"192.0.2.255", "224.0.0.1",
	},
	destinations: []string{
		"0.0.0.0/0", "172.16.0.0/12", "172.17.0.0/16", "198.51.100.7", "198.51.100.7/32", "224.0.0.0/4", "192.0.2.0/24",
		"192.0.2.0/30", "203.0.113.0/24",
	},
}, {
	subnets:  []string{"fd75::a/64", "fd75::a/120", "fd75::a/127", "fd75::a/128"},
	nextHops: []string{"", "", "", "fd75::1", "fd75::b", "fd75::", "fe80::1", "fd76::1", "::", "::1"},
	destinations: []string{
		"::/0", "fd80::/9", "fd80:1::/32", "2001:db8::7", "ff00::/8", "ff05::/16", "fd75::/64", "fd75::/126", "fd76::/64",
	},
}}

// randomSpec returns a network. Each subnet allocates only the address that is at its index in addresses.
func randomSpec(random *rand.Rand) (spec v2alpha1.CiliumNetworkDriverNetworkSpec, addresses []netip.Prefix) {
	pick := func(values []string) string { return values[random.IntN(len(values))] }
	spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	for _, family := range [][]familyValues{randomValues[:1], randomValues[1:], randomValues}[random.IntN(3)] {
		own := netip.MustParsePrefix(pick(family.subnets))
		addresses = append(addresses, own)
		spec.Subnets = append(spec.Subnets, v2alpha1.NetworkSubnet{
			CIDR: own.Masked().String(), Gateway: pick(family.nextHops),
			Ranges: []v2alpha1.AddressRange{{From: own.Addr().String(), To: own.Addr().String()}},
		})
		for range 1 + random.IntN(3) {
			spec.Routes = append(spec.Routes, v2alpha1.NetworkRoute{
				To: pick(family.destinations), Via: pick(family.nextHops), Metric: []int32{0, 0, 5, 1024}[random.IntN(4)],
			})
		}
	}
	if random.IntN(4) == 0 {
		spec.PolicyRouting = &v2alpha1.NetworkPolicyRouting{}
	}
	return spec, addresses
}

// oneNetwork is an API server with one network and no addresses.
type oneNetwork struct {
	ipam.Reader
	ipam.Objects
	network v2alpha1.CiliumNetworkDriverNetwork
}

func (o oneNetwork) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return []v2alpha1.CiliumNetworkDriverNetwork{o.network}, nil
}

func (o oneNetwork) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := o.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func (oneNetwork) Create(context.Context, *v2alpha1.CiliumNetworkDriverAddress) error { return nil }

// joinNetwork returns the configuration of a device in the network, or why validation refuses the network.
func joinNetwork(t *testing.T, spec []byte) (types.DeviceConfig, error) {
	var api oneNetwork
	api.network.Name = "n"
	require.NoError(t, json.Unmarshal(spec, &api.network.Spec))
	if err := crdvalidation.Network(&api.network); err != nil {
		return types.DeviceConfig{}, err
	}
	found, err := ipam.NewResolver(api, func() labels.Set { return nil }, nil).
		Resolve(t.Context(), []ipam.Query{{Network: "n"}})
	require.NoError(t, err)
	row, err := ipam.NewAllocator(fakenode.Complete(ipam.Params{
		Logger: slog.New(slog.DiscardHandler), Objects: api,
		Metrics: ipam.NewMetrics(),
	})).Allocate(
		t.Context(),
		&tables.DRAAllocation{Config: types.DeviceConfig{PodIfName: "net1", Network: "n", Joined: found[0]}},
		func(*tables.DRAAllocation) error { return nil })
	require.NoError(t, err)
	return row.Config, nil
}

// parseClaim returns the configuration of a device with inline parameters, or why validation refuses them.
func parseClaim(_ *testing.T, parameters []byte) (types.DeviceConfig, error) {
	config, err := types.ParseDeviceConfig(parameters)
	return config, cmp.Or(err, config.CheckTogether())
}

// respell writes the IPv6 addresses in JSON in upper case and without "::".
func respell(text []byte) []byte {
	return regexp.MustCompile(`"[0-9a-f]*:[0-9a-f:]+`).ReplaceAllFunc(text, func(match []byte) []byte {
		addr, err := netip.ParseAddr(string(match[1:]))
		if err != nil {
			return match
		}
		return []byte(`"` + strings.ToUpper(addr.StringExpanded()))
	})
}

// Random networks and claims that validation accepts attach, and the kernel then routes as they specify. Another
// spelling gives the same result.
func TestAcceptedConfigurationsRouteAsSpecified(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	accepted := 0
	const seeds = 200
	for seed := range uint64(seeds) {
		spec, addresses := randomSpec(rand.New(rand.NewPCG(seed, 0)))
		var object any = spec
		configure := joinNetwork
		if seed%2 == 1 {
			configure = parseClaim
			object = map[string]any{"podIfName": "net1", "addresses": addresses, "routes": spec.Routes}
			spec.Subnets = nil
			spec.PolicyRouting = nil
		}
		text, err := json.Marshal(object)
		require.NoError(t, err)
		about := fmt.Sprintf("seed %d: %s", seed, text)
		config, err := configure(t, text)
		respelled, respelledErr := configure(t, respell(text))
		require.Equal(t, err == nil, respelledErr == nil, "%s: %v", about, respelledErr)
		if err != nil {
			continue
		}
		accepted++
		require.Equal(t, config, respelled, about)
		require.NoError(t, config.Check(), "what attaches can be stored; %s", about)
		for range 2 {
			_, err = f.Attach(f.ctx, f.pod.Path, dev, config)
			require.NoError(t, err, about)
		}
		for _, own := range addresses {
			requireRoutes(f.pod, spec, own, about)
		}
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		require.NoError(t, f.RemoveRules(f.pod.Path, dev, config))
	}
	t.Logf("%d of %d configurations are valid", accepted, seeds)
	require.Greater(t, accepted, seeds/3)
}

// specifiedRoute is a route as the manual describes it. An empty next hop means the link.
type specifiedRoute struct {
	to      netip.Prefix
	nextHop string
	metric  int32
}

// specifiedRoutes returns the routes of a device with the address, the best one first.
func specifiedRoutes(spec v2alpha1.CiliumNetworkDriverNetworkSpec, own netip.Prefix) []specifiedRoute {
	var gateway string
	for _, s := range spec.Subnets {
		if s.CIDR == own.Masked().String() {
			gateway = s.Gateway
		}
	}
	routes := []specifiedRoute{{to: own.Masked()}}
	defaultMetric := int32(0)
	if own.Addr().Is6() {
		routes[0].metric = 256
		defaultMetric = 1024
	}
	for _, r := range spec.Routes {
		to, err := netip.ParsePrefix(r.To)
		if err != nil {
			to = netip.PrefixFrom(netip.MustParseAddr(r.To), netip.MustParseAddr(r.To).BitLen())
		}
		route := specifiedRoute{to, cmp.Or(r.Via, gateway), cmp.Or(r.Metric, defaultMetric)}
		if r.Via == "0.0.0.0" || r.Via == "::" || r.Via == "" && to.Addr().IsMulticast() {
			route.nextHop = ""
		}
		if to.Addr().Is4() == own.Addr().Is4() {
			routes = append(routes, route)
		}
	}
	slices.SortStableFunc(routes, func(a, b specifiedRoute) int {
		return cmp.Or(cmp.Compare(b.to.Bits(), a.to.Bits()), cmp.Compare(a.metric, b.metric))
	})
	return routes
}

// requireRoutes asks the kernel for its route to an address in each destination.
func requireRoutes(ns *podtest.NS, spec v2alpha1.CiliumNetworkDriverNetworkSpec, own netip.Prefix, about string) {
	routes := specifiedRoutes(spec, own)
	options := &netlink.RouteGetOptions{}
	if spec.PolicyRouting != nil {
		options.SrcAddr = own.Addr().AsSlice()
	}
	for _, r := range routes {
		probe := netipx.PrefixLastIP(r.to)
		if r.to.Bits() == 0 {
			probe = netip.MustParseAddr(map[bool]string{true: "100.64.0.1", false: "3fff::1"}[own.Addr().Is4()])
		}
		if probe == own.Addr() {
			continue
		}
		found, err := ns.RouteGetWithOptions(probe.AsSlice(), options)
		require.NoError(ns.TB, err, "to %s; %s", probe, about)
		require.Equal(ns.TB, ns.Link("net1").Attrs().Index, found[0].LinkIndex, "to %s; %s", probe, about)
		best := routes[slices.IndexFunc(routes, func(r specifiedRoute) bool { return r.to.Contains(probe) })]
		// The kernel sends broadcasts, IPv6 multicast and multicast from a given source without a gateway.
		if found[0].Type == unix.RTN_BROADCAST || probe.IsMulticast() && (probe.Is6() || options.SrcAddr != nil) {
			continue
		}
		require.True(ns.TB, net.ParseIP(best.nextHop).Equal(found[0].Gw),
			"to %s via %s, not %q; %s", probe, found[0].Gw, best.nextHop, about)
	}
}

// The kernel would send IPv6 multicast through eth0, because its own routes for that precede the main table.
func TestMulticastRoutes(t *testing.T) {
	f := setup(t)
	f.pod.AddPrimary()
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link(dev.Peer)))
	_, err := f.Attach(f.ctx, f.pod.Path, dev, podtest.WithAddresses(false,
		types.Route{To: netip.MustParsePrefix("224.0.0.0/4")}, types.Route{To: netip.MustParsePrefix("ff00::/8")}))
	require.NoError(t, err)
	require.Equal(t, "net1", f.pod.InterfaceFor("239.1.1.1", ""))
	require.Equal(t, "net1", f.pod.InterfaceFor("ff05::7", ""))
}
