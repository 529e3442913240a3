// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The further interface arrives first, and still leaves the shared routes to the first one.
func TestNumberedInterfaces(t *testing.T) {
	routed := func() types.DeviceConfig {
		return withAddresses(false, route("0.0.0.0/0", lan4.neighbor, 2000), route("203.0.113.0/24", lan4.neighbor, 0))
	}
	for name, config := range map[string]func() types.DeviceConfig{
		"routes": routed, "preferred route": func() types.DeviceConfig { return preferred(false) },
	} {
		t.Run(name, func(t *testing.T) {
			f := setupLAN(t)
			first := config()
			further := config()
			f.cfg.ClusterCIDRs = &netipx.IPSet{}
			first.Numbered, further.Numbered = &types.Numbered{}, &types.Numbered{Index: 1, IfName: "net1-1"}
			further.PodIfName = "net1-1" // the fixture identifies a link by this name
			further.Joined.Addresses = []netip.Prefix{
				netip.MustParsePrefix("192.0.2.11/24"), netip.MustParsePrefix("2001:db8::11/64"),
			}
			f.attach("macvlan", further)
			f.attach("macvlan", first)
			f.requireKeepsNode(lan4, lan6)
			for own, a := range map[string]lanFamily{"192.0.2.11": lan4, "2001:db8::11": lan6} {
				require.Equal(t, a.podLAN, connect(f.pod, "", f.neighbor, a.neighbor))
				for name, address := range map[string]string{"net1": a.podLAN, "net1-1": own} {
					connect(f.neighbor, "", f.pod, address)
					require.Equal(t, name, f.pod.interfaceFor(a.neighbor, address))
					require.Contains(t, f.neighbor.ip("neighbor show "+address), f.pod.link(name).Attrs().HardwareAddr.String())
				}
			}
			require.Equal(t, "net1", f.pod.interfaceFor("203.0.113.1", ""))
			require.Equal(t, "net1-1", f.pod.interfaceFor("203.0.113.1", "192.0.2.11"))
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
	first := withAddresses(false)
	first.PodIfName = "first"
	for i := range 2 {
		require.NoError(t, f.ApplyLease(leased, config.WithLease(&types.Lease{
			Address: netip.MustParsePrefix("192.0.2.50/24"), Router: netip.MustParseAddr(lan4.neighbor),
			Expires: time.Now().Add(time.Hour), Routes: []types.Route{route("198.18.0.0/15", lan4.neighbor, 0)},
		})))
		if i == 0 {
			f.attachNIC(first)
		}
		require.Equal(t, "first", f.pod.interfaceFor(lan4.neighbor, ""))
		require.Equal(t, "eth0", f.pod.interfaceFor("198.18.0.1", ""))
		for _, to := range []string{lan4.neighbor, "198.18.0.1", "203.0.113.1"} {
			require.Equal(t, "net1-1", f.pod.interfaceFor(to, "192.0.2.50"))
		}
	}
}
