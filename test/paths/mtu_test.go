// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const tunnelOverhead = 50

// changeMTU does to a pod what Cilium does at its start and after each change of its MTU. An error makes it Degraded.
func changeMTU(pod string, mtu int) error {
	_, err := testenv.InNetNS(pod, func() (none struct{}, _ error) {
		eth0, err := netlink.LinkByName("eth0")
		if err != nil {
			return none, err
		}
		if err := netlink.LinkSetMTU(eth0, mtu); err != nil {
			return none, err
		}
		routes, err := netlink.RouteList(eth0, netlink.FAMILY_ALL)
		for _, r := range routes {
			if bits, _ := r.Dst.Mask.Size(); bits == 0 && err == nil {
				r.MTU = mtu - tunnelOverhead
				err = netlink.RouteChange(&r)
			}
		}
		return none, err
	})
	return err
}

// requireMTU checks each route through eth0 that has an MTU.
func requireMTU(t *testing.T, pod string, mtu int) {
	routes := testenv.IP(t, pod, "route show table all")
	found := regexp.MustCompile(`dev eth0 .*mtu (\d+)`).FindAllStringSubmatch(routes, -1)
	require.NotEmpty(t, found)
	for _, route := range found {
		require.Equal(t, fmt.Sprint(mtu-tunnelOverhead), route[1], routes)
	}
}

func besideCilium(r routing) scenario {
	return scenario{
		plainPod: plainPod{families: bothFamilies}, kind: "macvlan", lanFamilies: bothFamilies, routing: r, keepsBalancer: true,
	}
}

func TestRoutesSurviveCiliumsMTU(t *testing.T) {
	t.Parallel()
	site := newSite(t, false)
	for _, r := range []routing{subnetOnly, fallback, policyRouting, preferred, convertedRoute, multusDefault, sbr} {
		for _, dhcp := range []bool{false, true} {
			t.Run(fmt.Sprint(r, "/", dhcp), func(t *testing.T) {
				s := besideCilium(r)
				s.dhcp = dhcp
				a := s.start(t, site)
				pod := site.hosts[podAddress]
				ip(t, pod, s.families, "address add "+floating+" dev lan")
				a.scan(t)
				want := s.nextHops(t, pod)
				for _, mtu := range []int{1500, 1400, 9000, 1500} {
					require.NoError(t, changeMTU(pod, mtu))
					require.Equal(t, want, s.nextHops(t, pod), "with the MTU %d, before the agent has seen it", mtu)
					a.scan(t)
					require.Equal(t, want, s.nextHops(t, pod))
					requireMTU(t, pod, mtu)
				}
			})
		}
	}
}

func TestRunningPodIsCorrectedForCilium(t *testing.T) {
	t.Parallel()
	site := newSite(t, false)
	s := besideCilium(convertedRoute)
	// start leaves the default routes of IPv4 as release 0.8.0 had them.
	start := func(t *testing.T) (a attachment, pod string, want map[string]string) {
		a = s.start(t, site)
		pod = site.hosts[podAddress]
		ip(t, pod, s.families, "address add "+floating+" dev lan")
		a.scan(t)
		const route, table = " default via 10.244.1.1 mtu 1450", " table 536870911"
		ip(t, pod, s.families[:1], "route del default dev eth0\nroute append"+route+
			"\nroute del default"+table+"\nroute add"+route+table)
		return a, pod, s.nextHops(t, pod)
	}
	requireSound := func(t *testing.T, a attachment, pod string, want map[string]string) {
		a.repair(t) // A second route of eth0 can take two scans.
		a.scan(t)
		for _, mtu := range []int{1400, 1500} {
			require.NoError(t, changeMTU(pod, mtu))
			a.scan(t)
			require.Equal(t, want, s.nextHops(t, pod))
			requireMTU(t, pod, mtu)
		}
	}
	t.Run("before Cilium's change", func(t *testing.T) {
		a, pod, want := start(t)
		require.ErrorContains(t, changeMTU(pod, 1500), "file exists")
		requireSound(t, a, pod, want)
	})
	// examine does what an agent does after its start.
	examine := func(a attachment) string {
		var survey drift.Survey
		if survey.Examine(a.mover, []drift.Subject{{Prepared: a.Prepared, IsConfigured: true}})[0].NeedsRestore {
			return survey.RestoreLoss(a.mover, a.Prepared).Reason
		}
		return "unchanged"
	}
	t.Run("after Cilium's change", func(t *testing.T) {
		a, pod, want := start(t)
		require.NoError(t, changeMTU(pod, 1400))
		require.Contains(t, testenv.IP(t, pod, "route get "+remoteHost), "dev eth0")
		require.Empty(t, examine(a))
		requireSound(t, a, pod, want)
	})
	t.Run("Cilium has raced with the agent", func(t *testing.T) {
		a, pod, want := start(t)
		a.scan(t)
		testenv.IP(t, pod, "route change default via 10.244.1.1 mtu 1350")
		require.Empty(t, examine(a))
		requireSound(t, a, pod, want)
	})
	t.Run("a copy whose MTU is outdated", func(t *testing.T) {
		a := besideCilium(multusDefault).start(t, site)
		pod := site.hosts[podAddress]
		testenv.IP(t, pod, "route del default table 536870911", "route add default via 10.244.1.1 mtu 1450 table 536870911")
		for _, mtu := range []int{9000, 1500} {
			require.NoError(t, changeMTU(pod, mtu))
			a.scan(t)
			require.Contains(t, testenv.IP(t, pod, "route get "+otherService), fmt.Sprint("mtu ", mtu-200))
		}
	})
	t.Run("a route that the pod has deleted stays deleted", func(t *testing.T) {
		a, pod, _ := start(t)
		testenv.IP(t, pod, "route del default dev lan")
		require.Equal(t, "RouteLost", examine(a))
		require.Contains(t, testenv.IP(t, pod, "route get "+remoteHost), "dev eth0")
	})
}
