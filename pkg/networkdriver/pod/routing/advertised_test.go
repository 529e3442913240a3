// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A link waits for its address probe without its routes, and can learn a default route meanwhile.
func TestLearnedRouteIsNoConflict(t *testing.T) {
	for name, c := range map[string]struct {
		learner, via string
		conflicts    bool
	}{
		"another router":    {learner: "net1", via: podtest.LAN6.Neighbor},
		"the same router":   {learner: "net1", via: "fe80::99"},
		"another interface": {learner: "net2", via: podtest.LAN6.Neighbor},
		"eth0":              {learner: "eth0", via: podtest.LAN6.Neighbor, conflicts: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			f.pod.IP("route delete ::/0")
			accepting := func(name string, config types.DeviceConfig) types.DeviceConfig {
				config.PodIfName = name
				if name == c.learner {
					config.Joined.Interface.AcceptRA = new(1)
				}
				return config
			}
			for _, name := range []string{"net2", "net1"} {
				f.attach("macvlan", accepting(name, types.DeviceConfig{Network: "storage", Joined: &types.Network{}}))
			}
			router := f.neighbor
			link := "lan"
			if c.learner == "eth0" {
				router = f.host
				link = "lxc"
			}
			router.IP("address add fe80::99/64 dev " + link)
			learned := "default via fe80::99 dev " + c.learner
			require.Eventually(t, func() bool {
				testenv.AdvertiseRouter(t, router.Path, link, netip.MustParseAddr("fe80::99"))
				return strings.Contains(f.pod.IP("route show table all"), learned)
			}, time.Minute, 10*time.Millisecond)

			_, err := f.Attach(f.ctx, f.pod.Path, f.dev,
				accepting("net1", podtest.WithAddresses(false, podtest.Route("::/0", c.via, 0))))
			if c.conflicts {
				require.ErrorIs(t, err, routing.ErrPodConflict)
				return
			}
			require.NoError(t, err)
			routes := f.pod.IP("route show table all")
			require.Regexp(t, "default via "+c.via+" dev net1 +metric 1024", routes, "the route does not expire")
			require.Contains(t, f.pod.IP("route get 2001:db8:9::1"), "via "+c.via+" dev net1")
		})
	}
}
