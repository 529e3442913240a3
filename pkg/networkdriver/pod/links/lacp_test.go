// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Two pods are each other's LACP partner. Only the lab's kernel is known to have bonding.
func TestLabLACP(t *testing.T) {
	testenv.LabPF(t)
	require.NoError(t, testenv.Command(t, "/proc/self/ns/net", "modprobe", "bonding", "max_bonds=0").Run())
	f := setup(t)
	partner := podtest.NewNS(t)
	for number := range 2 {
		near := f.host.AddLink(numbered("nic", number))
		require.NoError(t, f.host.LinkSetAlias(f.host.Link(near.Peer), near.Peer))
		id := nic.Identity{Kind: "veth", Index: f.host.Link(near.Peer).Attrs().Index, Alias: near.Peer}
		far := f.host.Prepared(podtest.FakeDevice{Name: near.Peer, ID: id}, near.Peer)
		config := types.DeviceConfig{Bond: &types.Bond{Mode: types.Bond8023AD, FixedMAC: true}, BondMember: number}
		for pod, dev := range map[*podtest.NS]podtest.FakeDevice{f.pod: near, partner: far} {
			_, err := f.Attach(f.ctx, pod.Path, dev, config)
			require.NoError(t, err)
		}
	}
	require.Eventually(t, func() bool {
		members, _ := testenv.Command(t, f.pod.Path, "ip", "-details", "link", "show", "master", "bond0").Output()
		return strings.Count(string(members), "collecting,distributing") == 4 // for each member and its partner
	}, time.Minute, time.Second)
}
