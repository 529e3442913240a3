// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const slaacAddress, farAway = "2001:db8:a:0:8001:2:3:4", "2001:db8:ffff::1"

func withSLAAC(s types.SLAAC) types.DeviceConfig {
	s.InterfaceID = netip.MustParseAddr("::8001:2:3:4")
	return types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: &types.Network{SLAAC: &s}}
}

// advertise lets the neighbor advertise until the pod's addresses or routes have the text.
func (f *lanFixture) advertise(router string, a testenv.Advertisement, until string) {
	f.tb.Helper()
	f.neighbor.IP("address replace " + router + "/64 dev lan")
	require.Eventually(f.tb, func() bool {
		a.Send(f.tb, f.neighbor.Path, "lan", netip.MustParseAddr(router))
		return strings.Contains(f.pod.IP("address", "route show table all"), until)
	}, time.Minute, 10*time.Millisecond)
}

func (f *lanFixture) describe(config types.DeviceConfig) *types.Attachment {
	seen, err := f.Locate(f.ctx, f.pod.Path, f.dev)
	require.NoError(f.tb, err)
	return links.WithGivenAddresses(seen.Attachment, types.Prepared{Device: f.dev, Config: config})
}

func prefixList(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }

func TestSLAACTakesOnlyReplies(t *testing.T) {
	for name, hasDefault := range map[string]bool{"eth0 with IPv6": true, "eth0 without IPv6": false} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			config := withSLAAC(types.SLAAC{})
			if !hasDefault {
				f.pod.IP("route delete ::/0", "address delete fd00:1::5/128 dev eth0")
			}
			unbound := func() string {
				out, _ := testenv.Command(t, f.pod.Path, "ip", "route", "get", farAway).CombinedOutput()
				return string(out)
			}
			before := unbound()
			rules := f.pod.IP("rule")
			f.attach("macvlan", config)
			f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixList("2001:db8:a::/64")}, "local "+slaacAddress)
			f.repair()
			require.Equal(t, before, unbound())
			f.neighbor.IP("address add "+farAway+"/128 dev lan", "route add 2001:db8:a::/64 dev lan")
			require.Equal(t, farAway, podtest.Connect(f.neighbor, farAway, f.pod, slaacAddress))

			thread := testenv.Advertisement{Routes: append(prefixList("fd12::/64"), prefixList("2000::/3")...), IsNoDefault: true}
			f.advertise("fe80::77", thread, "fd12::/64")
			for _, from := range []string{"", " from " + slaacAddress} {
				require.Contains(t, f.pod.IP("route get fd12::1"+from), "via fe80::77 dev net1")
			}
			require.Equal(t, before, unbound(), "a route that is almost a default route is ignored")

			f.advertise("fe80::98", testenv.Advertisement{}, "via fe80::98")
			f.neighbor.IP("address replace fe80::99/64 dev lan")
			testenv.Advertisement{IsNoDefault: true}.Send(t, f.neighbor.Path, "lan", netip.MustParseAddr("fe80::99"))
			require.Eventually(t,
				func() bool { return !strings.Contains(f.pod.IP("route show table all proto ra"), "fe80::99") },
				time.Minute, 10*time.Millisecond)
			f.repair()
			require.Contains(t, f.pod.IP("route get "+farAway+" from "+slaacAddress), "via fe80::98 dev net1")

			f.detach(f.dev, config)
			require.Equal(t, rules, f.pod.IP("rule"))
			out, err := testenv.Command(t, f.pod.Path, "ip", "-6", "rule").Output()
			require.NoError(t, err)
			require.NotContains(t, string(out), "32765")
		})
	}
}

func TestSLAACDefaultRoute(t *testing.T) {
	f := setupLAN(t)
	f.listCluster("fd00::/16")
	f.attach("macvlan", withSLAAC(types.SLAAC{DefaultRoute: true}))
	f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixList("2001:db8:a::/64")}, "local "+slaacAddress)
	f.repair()
	require.Equal(t, "net1", f.pod.InterfaceFor(farAway, ""))
	require.Equal(t, "eth0", f.pod.InterfaceFor("fd00:2::1", ""))
	require.Equal(t, "eth0", f.pod.InterfaceFor(farAway, podtest.LAN6.PodEth0))
}

func TestOnlyStableAddressesCount(t *testing.T) {
	f := setupLAN(t)
	config := withSLAAC(types.SLAAC{})
	f.attach("macvlan", config)
	first := testenv.Advertisement{Prefixes: prefixList("2001:db8:a::/64")}
	f.advertise("fe80::99", first, "local "+slaacAddress)
	f.pod.IP("address add 2001:db8:a::1/64 dev net1 mngtmpaddr", "address add 2001:db8:c:0:8001:2:3:4/64 dev net1")
	earlier := f.describe(config)
	require.Equal(t, []string{slaacAddress + "/64"}, earlier.IPs)

	f.advertise("fe80::99", testenv.Advertisement{Deprecated: first.Prefixes}, "deprecated")
	require.Equal(t, earlier.IPs, f.describe(config).IPs, "a deprecated address is better than none")
	const next = "2001:db8:b:0:8001:2:3:4"
	f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixList("2001:db8:b::/64")}, "local "+next)
	now := f.describe(config)
	require.Equal(t, []string{next + "/64"}, now.IPs)
	require.Contains(t, now.Learned, slaacAddress+"/64")
	held, differs := links.AsDescribed(now, earlier, config)
	require.True(t, differs)
	require.Equal(t, earlier, held)

	prepared := types.Prepared{Device: f.dev, Config: config, Attachment: f.attached}
	require.Zero(t, f.survey.RestoreLoss(f.Mover, prepared))
	f.pod.IP("address flush dev net1 scope global")
	require.Equal(t, claimdevices.ReasonAddressLost, f.survey.RestoreLoss(f.Mover, prepared).Reason)
}

func TestAdoptedAddressWorksBeforeAnyAdvertisement(t *testing.T) {
	f := setupLAN(t)
	end := time.Now().Add(time.Minute)
	f.pod.SetSysctl("ipv6/conf/default/accept_dad", "1")
	config := withSLAAC(types.SLAAC{Advertised: &types.Advertised{
		Addresses: []types.AdvertisedAddress{{Prefix: netip.MustParsePrefix(slaacAddress + "/64"), Preferred: end, Valid: end}},
		Routes:    []types.AdvertisedRoute{{To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("fe80::99")}},
	}})
	f.attach("macvlan", config)
	require.Equal(t, []string{slaacAddress + "/64"}, f.describe(config).IPs)
	require.NoError(t, f.examine().Drift)
	require.Contains(t, f.pod.IP("route get "+farAway+" from "+slaacAddress), "via fe80::99 dev net1")

	f.advertise("fe80::99", testenv.Advertisement{Prefixes: prefixList("2001:db8:a::/64")}, "valid_lft 40")
	_, err := f.Attach(f.ctx, f.pod.Path, f.dev, config)
	require.NoError(t, err)
	require.Contains(t, f.pod.IP("address show dev net1"), "valid_lft 40",
		"a repeated attach keeps the renewed address")
}
