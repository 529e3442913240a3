// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The agent keeps the lease of a guest behind KubeVirt's bridge, through a spoof check.
func TestLeaseOfBridgedGuest(t *testing.T) {
	const mac, binding = "02:00:5e:10:00:09", kubevirttest.Binding("net1")
	log := slog.New(slog.DiscardHandler)
	pod, peer := testenv.Segment(t)
	testenv.IP(t, pod, "link set net1 address "+mac)
	awaitLog := startDnsmasq(t, peer)
	node, err := rtlink.DialPath(log, peer)
	require.NoError(t, err)
	defer node.Close()
	port, err := node.ByName("lan")
	require.NoError(t, err)
	allowed, _ := net.ParseMAC(mac)
	require.NoError(t, bridgeport.Port{Conn: node, Index: port.Attrs().Index}.SetSpoofCheck(allowed))
	inPod, err := rtlink.DialPath(log, pod)
	require.NoError(t, err)
	defer inPod.Close()
	link, err := inPod.ByName("net1")
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	row := newRow(true)
	mover := links.New(log, links.Config{})
	row.Attachment.NetNS = pod
	row.Attachment.IfIndex = link.Attrs().Index
	lease, err := NewClient(log, nil).Acquire(ctx, row)
	require.NoError(t, err)
	row.Config = row.Config.WithLease(lease)
	require.NoError(t, mover.ApplyLease(row.Attachment, row.Config))
	guest := testenv.NetNS(t)
	kubevirttest.Run(t, pod, binding.Bridge()+binding.Connect(guest))
	testenv.IP(t, peer, "neighbor flush dev lan")

	renew := func(rebind time.Time) {
		held := *lease
		held.Rebind = rebind
		row.Config = row.Config.WithLease(&held)
		renewed, err := NewClient(log, nil).Renew(ctx, row) // a new client knows only what a restarted agent knows
		require.NoError(t, err)
		require.NoError(t, mover.ApplyLease(row.Attachment, row.Config.WithLease(renewed)))
	}
	renew(time.Now()) // The guest does not run yet, so it answers no ARP request.
	kubevirttest.Run(t, guest, kubevirttest.Resume(mac, lease.Address.String()))
	renew(lease.Rebind)
	awaitLog("DHCPACK(lan) "+lease.Address.Addr().String()+" "+mac, 3)
	require.NotContains(t, testenv.IP(t, pod, "address show net1-nic", "route show dev net1-nic"), "192.0.2.")

	other := *lease
	other.Address = netip.MustParsePrefix("192.0.2.200/24")
	require.ErrorContains(t, mover.ApplyLease(row.Attachment, row.Config.WithLease(&other)), "restart the virtual machine")
	require.NoError(t, mover.RemoveAddress(row.Attachment, lease.Address))
	require.NoError(t, NewClient(log, nil).Release(ctx, row))
	awaitLog("DHCPRELEASE(lan) "+lease.Address.Addr().String()+" "+mac, 1)
}
