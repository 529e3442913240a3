// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func prefixes(texts string) []netip.Prefix { return ParsePrefixes(strings.Fields(texts)) }

func networkOf(t *testing.T, spec string) (n v2alpha1.CiliumNetworkDriverNetwork) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &n.Spec))
	return n
}

func exactWith(pods ...netip.Prefix) Exact {
	return Exact{Pods: pods, Services: prefixes("10.96.0.0/12"), Nodes: []netip.Addr{netip.MustParseAddr("10.0.9.11")}}
}

func TestRoundingSparesWhatIsWritten(t *testing.T) {
	exact := exactWith(prefixes("10.0.0.0/24 10.0.1.0/24 fd00:0:0:101::/64")...)
	for spec, want := range map[string]string{
		"{}":                             "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"subnets: [{cidr: 10.0.4.0/22}]": "10.0.0.0/22 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"routes: [{to: 10.0.0.0/8}]":     "10.0.0.0/23",
		"routes: [{to: 0.0.0.0/0}]":      "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"subnets: [{cidr: 10.0.0.0/20}]": "10.0.0.0/23",
		"{routes: [{to: 10.0.0.0/8}], interface: {vrf: {name: a}}}": "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
	} {
		list := exact.List([]v2alpha1.CiliumNetworkDriverNetwork{networkOf(t, spec)}, prefixes("10.0.9.0/24 172.17.0.0/16"))
		require.Equal(t, List{
			Pods: prefixes(want + " fd00:0:0:100::/60"), Services: exact.Services, Nodes: prefixes("10.0.9.0/24"),
			Complete: true,
		}, list, spec)
		require.Equal(t, &list, Parse(map[string]string{Annotation: list.Format()}))
	}
}

func TestListIsShortAndCoversAllNodes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var scattered []netip.Prefix
	for range 5000 {
		addr := netip.AddrFrom4([4]byte{100, byte(random.IntN(256)), byte(random.IntN(256)), 0})
		scattered = append(scattered, netip.PrefixFrom(addr, 24))
	}
	list := exactWith(scattered...).List(nil, nil)
	require.True(t, list.Complete)
	require.LessOrEqual(t, len(list.Pods), maxPrefixes)
	for _, r := range scattered {
		require.True(t, slices.ContainsFunc(list.Pods, r.Overlaps), r)
	}

	slices.SortFunc(scattered, netipx.ComparePrefix)
	exact := exactWith(scattered...)
	unrounded := exact.List([]v2alpha1.CiliumNetworkDriverNetwork{networkOf(t, "routes: [{to: 100.0.0.0/8}]")}, nil)
	require.Len(t, unrounded.Pods, maxPrefixes)
	require.False(t, unrounded.Complete)
	require.True(t, unrounded.Gap.LacksPods())
}

func TestMostNewNodesChangeNoList(t *testing.T) {
	exact := Exact{Services: prefixes("10.96.0.0/12")}
	lists := map[string]bool{}
	for i := range 160 {
		exact.Pods = append(exact.Pods, netip.MustParsePrefix(fmt.Sprintf("10.244.%d.0/24", i)))
		exact.Nodes = append(exact.Nodes, netip.MustParseAddr(fmt.Sprint("192.168.1.", i+2)))
		lists[exact.List(nil, prefixes("192.168.1.0/24")).Format()] = true
	}
	require.Len(t, lists, 10)
}

func TestParseRefusesWhatWouldTakeEverything(t *testing.T) {
	for _, text := range []string{"", "x", `{"pods": ["0.0.0.0/0"]}`, `{"nodes": [""]}`, `{"services": ["10.0.0.1/8"]}`} {
		require.Nil(t, Parse(map[string]string{Annotation: text}), text)
	}
	require.NotNil(t, Parse(map[string]string{Annotation: `{"pods": ["10.0.0.0/8"], "later": 1}`}))
}

func TestOverlaps(t *testing.T) {
	exact := exactWith(prefixes("10.0.0.0/24 10.0.1.0/24")...)
	for spec, want := range map[string]string{
		"subnets: [{cidr: 10.0.1.128/25}]":                                  "pod range 10.0.1.0/24",
		"subnets: [{cidr: 10.0.0.0/22}]":                                    "pod range 10.0.0.0/24",
		"subnets: [{cidr: 10.1.0.0/24}, {cidr: 10.100.0.0/24}]":             "Service range 10.96.0.0/12",
		"subnets: [{cidr: 10.0.2.0/24}]":                                    "",
		"subnets: [{cidr: 10.0.0.0/16}]":                                    "",
		"{subnets: [{cidr: 10.0.1.0/24}], interface: {vrf: {name: a}}}":     "",
		"{subnets: [{cidr: 10.0.1.0/24}], deviceClass: {driver: vfio-pci}}": "",
	} {
		overlaps := exact.Overlaps(new(networkOf(t, spec).Spec))
		if want == "" {
			require.Empty(t, overlaps, spec)
			continue
		}
		require.Len(t, overlaps, 1, spec)
		require.Contains(t, overlaps[0].Message(), want)
	}
}

func TestPublicAddressesMakeNoListIncomplete(t *testing.T) {
	scattered := func(first byte) Exact {
		exact := exactWith(prefixes("10.244.0.0/24")...)
		for i := range byte(140) {
			exact.Nodes = append(exact.Nodes, netip.AddrFrom4([4]byte{first, i, 0, 7}))
		}
		return exact
	}
	exact := scattered(5)
	server := netip.MustParseAddr("203.0.113.1")
	exact.Nodes = append(exact.Nodes, server)
	exact.apiServers = []netip.Addr{server}
	list := exact.List(nil, nil)
	require.True(t, list.Complete)
	require.Len(t, list.Nodes, maxPrefixes)
	require.Subset(t, list.Nodes, prefixes("10.0.9.11/32 203.0.113.1/32"))

	list = scattered(10).List(nil, nil)
	require.False(t, list.Complete)
	require.Contains(t, list.Gap.Refusal(), "more than 128 subnets")
}

func TestPoolProtectsRoutesAndOnlyBlocksOverlap(t *testing.T) {
	exact := exactWith(prefixes("192.168.200.0/26")...)
	exact.pools = prefixes("192.168.0.0/16")
	networks := []v2alpha1.CiliumNetworkDriverNetwork{
		networkOf(t, "{subnets: [{cidr: 192.168.0.0/18}], routes: [{to: 192.0.0.0/8}]}"),
	}
	require.Equal(t, prefixes("192.168.64.0/18 192.168.128.0/17"), exact.List(networks, nil).Pods)
	require.Empty(t, exact.Overlaps(&networks[0].Spec))
	require.Len(t, exact.Overlaps(new(networkOf(t, "subnets: [{cidr: 192.168.200.0/24}]").Spec)), 1)
}
