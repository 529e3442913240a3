// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestRoutesOfGuest(t *testing.T) {
	const address, gateway = "192.0.2.10/24", "192.0.2.1"
	const toAll, toOffice = "default via " + gateway, "198.51.100.0/24 via " + gateway
	binding := kubevirttest.Binding(kubevirt.InterfaceName("lan"))
	via := netip.MustParseAddr(gateway)
	joined := func(preferred, policyRouting bool, cni *types.CNIConfig) types.DeviceConfig {
		return types.DeviceConfig{PodIfName: string(binding), Network: "lan", CNI: cni, Joined: &types.Network{
			Addresses: []netip.Prefix{netip.MustParsePrefix(address)}, PolicyRouting: policyRouting,
			Routes: []types.Route{
				{To: netip.MustParsePrefix("0.0.0.0/0"), Via: via, Preferred: preferred},
				{To: netip.MustParsePrefix("198.51.100.0/24"), Via: via},
			},
		}}
	}
	both := []string{toAll, toOffice}
	office := []string{toOffice}
	type offers = map[types.Guest][]string
	const pod, beside, alone = types.NoGuest, types.GuestWithPodNetwork, types.GuestWithoutPodNetwork
	for name, c := range map[string]struct {
		config types.DeviceConfig
		want   offers
	}{
		"preferred":      {joined(true, false, nil), offers{pod: office, beside: both, alone: both}},
		"policy routing": {joined(false, true, nil), offers{pod: nil, beside: office, alone: both}},
		"sbr": {
			joined(false, false, &types.CNIConfig{SourceRouting: &types.SourceRouting{}}),
			offers{pod: nil, beside: both, alone: both},
		},
	} {
		require.Equal(t, !slices.Contains(c.want[beside], toAll), routing.HasOnlyReplyRoute(c.config), name)
		for guest, want := range c.want {
			t.Run(fmt.Sprint(name, guest), func(t *testing.T) {
				f := setup(t)
				f.listCluster()
				testenv.IP(t, f.pod.Path, "link add name eth0 up type veth peer name node", "link set node up",
					"address add 10.244.0.2/24 dev eth0", "route add default via 10.244.0.1")
				c.config.Guest = guest
				c.config.Silent = guest == alone
				_, err := f.Attach(f.ctx, f.pod.Path, f.host.AddLink("v0"), c.config)
				require.NoError(t, err)
				lease, err := kubevirttest.Answer(address, kubevirttest.Run(t, f.pod.Path, binding.Discover()))
				require.Equal(t, name == "sbr" && guest == pod, err != nil, "%v", err)
				require.Equal(t, want, lease.Routes)
				require.Equal(t, slices.Contains(want, toAll), lease.Router == gateway)
				require.Regexp(t, "^default via 10.244.0.1", testenv.IP(t, f.pod.Path, "route show default"))
			})
		}
	}
}
