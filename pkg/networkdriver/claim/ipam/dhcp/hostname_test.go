// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Each exchange has a new dnsmasq without leases, which can know the name only from that exchange.
func TestDnsmasqResolvesHostname(t *testing.T) {
	pod, peer := testenv.Segment(t)
	log := slog.New(slog.DiscardHandler)
	client := NewClient(log, nil)
	mover := links.New(log, links.Config{})
	row := newRow(false)
	client.Hostnames = func(kubetypes.UID) string { return "media" }
	row.PodName = "media-7d9f"
	row.Attachment.NetNS = pod
	resolver := net.Resolver{PreferGo: true, Dial: func(_ context.Context, network, _ string) (net.Conn, error) {
		return testenv.InNetNS(pod, func() (net.Conn, error) { return net.Dial(network, "192.0.2.1:53") })
	}}
	exchange := func(name string, resolves bool) {
		t.Run(name, func(t *testing.T) {
			awaitLog := startDnsmasq(t, peer)
			awaitLog("IP range", 1)
			lease, err := Step{client}.Successor(t.Context(), row)
			require.NoError(t, err)
			require.NotNil(t, lease)
			isRenewal := row.Config.Lease() != nil
			require.Equal(t, isRenewal, !strings.Contains(awaitLog("DHCPACK", 1), "DHCPDISCOVER"))
			row.Config = row.Config.WithLease(lease)
			require.NoError(t, mover.ApplyLease(row.Attachment, row.Config))
			found, err := resolver.LookupNetIP(t.Context(), "ip4", "media.home.test.")
			if !resolves {
				require.Error(t, err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, []netip.Addr{lease.Address.Addr()}, found)
		})
	}
	exchange("off by default", false)

	row.Config = row.Config.WithLease(nil)
	row.Config.Joined.DHCP.SendHostname = true
	exchange("first lease", true)
	exchange("renewal", true)

	// A restarted agent has the configuration from its journal, and has not read the pod yet.
	stored, err := json.Marshal(row.Config)
	require.NoError(t, err)
	row.Config = types.DeviceConfig{}
	client = NewClient(log, nil)
	client.Hostnames = func(kubetypes.UID) string { return "" }
	require.NoError(t, json.Unmarshal(stored, &row.Config))
	exchange("renewal after a restart", true)
}

func TestHostnameOfUnknownPod(t *testing.T) {
	long := strings.Repeat("a", 62)
	for podName, want := range map[string]string{"db-0": "db-0", long + "bc": long + "b", long + "-c": long} {
		row := newRow(false)
		row.PodName = podName
		row.Config.Joined.DHCP.SendHostname = true
		require.Equal(t, want, new(Client).hostname(row))
	}
}
