// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// startDnsmasq serves 192.0.2.50 to 192.0.2.99 in the namespace. It returns a function that waits until the log has a
// text the given number of times, and then returns the log.
func startDnsmasq(t *testing.T, netns string) (awaitLog func(text string, count int) string) {
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	defer log.Close()
	testenv.IP(t, netns, "address replace 192.0.2.1/24 dev lan")
	cmd := testenv.Command(t, netns, testenv.Dnsmasq(t),
		"--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--domain=home.test", "--no-ping",
		"--interface=lan", "--dhcp-authoritative", "--dhcp-range=192.0.2.50,192.0.2.99,2m",
		"--dhcp-host="+reservedMAC+",192.0.2.7",
		"--dhcp-leasefile="+filepath.Join(dir, "leases"),
		"--dhcp-option=121,0.0.0.0/0,192.0.2.1,198.51.100.0/24,192.0.2.2,203.0.113.0/24,0.0.0.0,"+
			"172.16.0.0/12,169.254.0.1")
	cmd.Stderr = log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return func(text string, count int) string {
		t.Helper()
		var written []byte
		require.Eventually(t, func() bool {
			written, _ = os.ReadFile(log.Name())
			return strings.Count(string(written), text) >= count
		}, 20*time.Second, 10*time.Millisecond, text)
		return string(written)
	}
}

func TestLeaseFromDnsmasq(t *testing.T) {
	pod, peer := testenv.Segment(t)
	awaitLog := startDnsmasq(t, peer)
	testenv.IP(t, pod, "link add name eth0 up type veth", "link set veth0 up", "route add default dev eth0")
	log := slog.New(slog.DiscardHandler)
	clusterCIDRs := []netip.Prefix{netip.MustParsePrefix("172.20.0.0/16")}
	client := NewClient(log, clusterCIDRs)
	mover := links.New(log, links.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	row := newRow(true)
	row.Attachment.NetNS = pod

	lease, err := client.Acquire(ctx, row)
	require.NoError(t, err)
	require.Equal(t, netip.MustParsePrefix("192.0.2.0/24"), lease.Address.Masked())
	require.WithinDuration(t, time.Now().Add(2*time.Minute), lease.Expires, 30*time.Second)
	row.Config = row.Config.WithLease(lease)
	require.NoError(t, mover.ApplyLease(row.Attachment, row.Config))
	require.Regexp(t, lease.Address.String()+`.*\n *valid_lft 1?\d\dsec`, testenv.IP(t, pod, "address show net1"))
	require.Contains(t, testenv.IP(t, pod, "route get 198.51.100.7"), "via 192.0.2.2 dev net1")
	require.Contains(t, testenv.IP(t, pod, "route get 203.0.113.7"), "203.0.113.7 dev net1")
	require.Contains(t, testenv.IP(t, pod, "route get 172.16.0.7"), "via 169.254.0.1 dev net1")
	require.Contains(t, testenv.IP(t, pod, "route get 172.20.0.10"), "dev eth0", "the cluster stays on eth0")
	require.Contains(t, testenv.IP(t, pod, "route get 10.0.0.1"), "dev eth0", "the pod keeps its default route")
	require.Contains(t, testenv.IP(t, pod, "route get 10.0.0.1 oif net1"), "via 192.0.2.1")

	// Another device with the same MAC address, as with ipvlan, gets another address.
	other := newRow(false)
	other.DeviceName = "other"
	other.Attachment = row.Attachment
	second, err := client.Acquire(ctx, other)
	require.NoError(t, err)
	require.NotEqual(t, lease.Address, second.Address)
	require.Empty(t, second.Routes)

	for _, rebind := range []time.Time{lease.Rebind, time.Now()} { // by unicast, and by broadcast
		held := *lease
		held.Rebind = rebind
		row.Config = row.Config.WithLease(&held)
		renewed, err := client.Renew(ctx, row)
		require.NoError(t, err)
		require.True(t, renewed.Expires.After(time.Now().Add(time.Minute)))
		require.NoError(t, mover.ApplyLease(row.Attachment, row.Config.WithLease(renewed)))
	}
	awaitLog("DHCPACK(lan) "+lease.Address.Addr().String(), 3)

	other.Config = other.Config.WithLease(lease)
	_, err = client.Renew(ctx, other)
	require.ErrorIs(t, err, ErrRefused, "the address belongs to the first device")

	for range 2 {
		require.NoError(t, mover.RemoveAddress(row.Attachment, lease.Address))
	}
	require.NotContains(t, testenv.IP(t, pod, "address show net1", "route show"), "192.0.2.")
	row.Config = row.Config.WithLease(lease)
	require.NoError(t, client.Release(ctx, row))
	awaitLog("DHCPRELEASE(lan) "+lease.Address.Addr().String(), 1)
}

func TestDeclinedAddressIsReplaced(t *testing.T) {
	pod, peer := testenv.Segment(t)
	awaitLog := startDnsmasq(t, peer)
	row := newRow(false)
	step := Step{NewClient(slog.New(slog.DiscardHandler), nil)}
	row.Attachment.NetNS = pod
	require.NoError(t, step.Run(t.Context(), row, func(n *types.Network) error { row.Config.Joined = n; return nil }))
	require.NoError(t, step.Decline(t.Context(), row))
	next, err := acquire(t.Context(), step, row)
	require.NoError(t, err)
	awaitLog("DHCPDECLINE(lan) "+row.Config.Lease().Address.Addr().String(), 1)
	require.NotEqual(t, row.Config.Lease().Address, next.Address)
}

func TestInterfaceWithoutServer(t *testing.T) {
	row := newRow(false)
	client := NewClient(slog.New(slog.DiscardHandler), nil)
	row.Attachment.NetNS, _ = testenv.Segment(t)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := client.Acquire(ctx, row)
	require.ErrorIs(t, err, errNoAnswer)

	testenv.IP(t, row.Attachment.NetNS, "link set net1 arp off")
	_, err = client.Acquire(t.Context(), row)
	require.ErrorIs(t, err, packet.ErrNoBroadcast)

	row.Attachment = &types.Attachment{NetNS: row.Attachment.NetNS, IfName: "gone"}
	_, err = client.Acquire(t.Context(), row)
	require.ErrorContains(t, err, "interface gone: no such device")
}

// ipvlan subinterfaces have one MAC address.
func TestClientsWithOneMACStartTogether(t *testing.T) {
	const clients = 30
	pod, peer := testenv.Segment(t)
	awaitLog := startDnsmasq(t, peer)
	client := NewClient(slog.New(slog.DiscardHandler), nil)
	awaitLog("IP range", 1)
	results := make(chan error)
	for i := range clients {
		go func() {
			row := newRow(false)
			row.DeviceName = fmt.Sprint("share", i)
			row.Attachment.NetNS = pod
			_, err := acquire(t.Context(), client, row)
			results <- err
		}()
	}
	for range clients {
		require.NoError(t, <-results)
	}
	require.NotContains(t, awaitLog("DHCPACK", clients), "DHCPNAK")
}
