// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// The further interface arrives first, and still leaves the shared routes to the first one.
func TestNumberedInterfaces(t *testing.T) {
	routed := func() types.DeviceConfig {
		return podtest.WithAddresses(false, podtest.Route("0.0.0.0/0", podtest.LAN4.Neighbor, 2000),
			podtest.Route("203.0.113.0/24", podtest.LAN4.Neighbor, 0))
	}
	for name, config := range map[string]func() types.DeviceConfig{
		"routes": routed, "preferred route": func() types.DeviceConfig { return preferred(false) },
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			first := config()
			further := config()
			f.listCluster()
			first.Numbered, further.Numbered = &types.Numbered{}, &types.Numbered{Index: 1, IfName: "net1-1"}
			further.PodIfName = "net1-1" // the fixture identifies a link by this name
			further.Joined.Addresses = []netip.Prefix{
				netip.MustParsePrefix("192.0.2.11/24"), netip.MustParsePrefix("2001:db8::11/64"),
			}
			f.attach("macvlan", further)
			f.attach("macvlan", first)
			f.requireKeepsNode(podtest.LAN4, podtest.LAN6)
			for own, a := range map[string]podtest.Family{"192.0.2.11": podtest.LAN4, "2001:db8::11": podtest.LAN6} {
				require.Equal(t, a.PodLAN, podtest.Connect(f.pod, "", f.neighbor, a.Neighbor))
				for name, address := range map[string]string{"net1": a.PodLAN, "net1-1": own} {
					podtest.Connect(f.neighbor, "", f.pod, address)
					require.Equal(t, name, f.pod.InterfaceFor(a.Neighbor, address))
					require.Contains(t, f.neighbor.IP("neighbor show "+address),
						f.pod.Link(name).Attrs().HardwareAddr.String())
				}
			}
			require.Equal(t, "net1", f.pod.InterfaceFor("203.0.113.1", ""))
			require.Equal(t, "net1-1", f.pod.InterfaceFor("203.0.113.1", "192.0.2.11"))
		})
	}
}

func TestNumberedInterfaceWithLease(t *testing.T) {
	f := setupLAN(t)
	config := types.DeviceConfig{
		PodIfName: "net1", Numbered: &types.Numbered{Index: 1, IfName: "net1-1"},
		Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}},
	}
	f.attachNIC(config)
	leased := f.attached
	first := podtest.WithAddresses(false)
	first.PodIfName = "first"
	for i := range 2 {
		require.NoError(t, f.ApplyLease(leased, config.WithLease(&types.Lease{
			Address: netip.MustParsePrefix("192.0.2.50/24"), Router: netip.MustParseAddr(podtest.LAN4.Neighbor),
			Expires: time.Now().Add(time.Hour),
			Routes:  []types.Route{podtest.Route("198.18.0.0/15", podtest.LAN4.Neighbor, 0)},
		})))
		if i == 0 {
			f.attachNIC(first)
		}
		require.Equal(t, "first", f.pod.InterfaceFor(podtest.LAN4.Neighbor, ""))
		require.Equal(t, "eth0", f.pod.InterfaceFor("198.18.0.1", ""))
		for _, to := range []string{podtest.LAN4.Neighbor, "198.18.0.1", "203.0.113.1"} {
			require.Equal(t, "net1-1", f.pod.InterfaceFor(to, "192.0.2.50"))
		}
	}
}
