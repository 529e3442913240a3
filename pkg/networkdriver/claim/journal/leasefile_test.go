// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func leased() *tables.DRAAllocation {
	server := netip.MustParseAddr("192.0.2.1")
	return row("a").With(func(r *tables.DRAAllocation) {
		r.Config.Vlan = nil
		r.Config.Network = "lan"
		r.Config.Joined = &types.Network{DHCP: &v2alpha1.NetworkDHCP{}, Lease: &types.Lease{
			Address: netip.MustParsePrefix("192.0.2.50/24"), Server: server,
			Expires: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC),
			ByMAC:   true, Router: server, DNSServers: []netip.Addr{server}, NotApplied: "a route", IsUnused: true,
		}}
	})
}

func TestLeaseSurvivesARestartWhole(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "journal")
	log := slog.New(slog.DiscardHandler)
	require.NoError(t, open(t, dir, "boot", log).Save(leased(), true))
	j := open(t, dir, "boot", log)
	require.Equal(t, leased().Config.Lease(), j.Entries()[0].Config.Lease())

	golden, err := os.ReadFile("testdata/a.lease")
	require.NoError(t, err)
	written, err := os.ReadFile(filepath.Join(dir, "a.lease"))
	require.NoError(t, err)
	require.JSONEq(t, string(golden), string(written), "the stored format has changed")

	require.NoError(t, j.Remove(leased()))
	require.NoFileExists(t, filepath.Join(dir, "a.lease"))
}

// After a rollback, the earlier release changes entries and leaves the lease files alone.
func TestLeaseFileOfAnotherLeaseIsDiscarded(t *testing.T) {
	for name, change := range map[string]func(*Journal, *tables.DRAAllocation){
		"another claim": func(_ *Journal, r *tables.DRAAllocation) { r.ClaimUID = "other" },
		"another boot":  func(j *Journal, _ *tables.DRAAllocation) { j.BootID = "next" },
		"a renewal":     func(_ *Journal, r *tables.DRAAllocation) { r.Config.Lease().Expires = time.Now() },
		"no lease":      func(_ *Journal, r *tables.DRAAllocation) { r.Config.Joined.Lease = nil },
	} {
		dir := filepath.Join(t.TempDir(), "journal")
		log := slog.New(slog.DiscardHandler)
		j := open(t, dir, "boot", log)
		changed := leased()
		change(j, changed)
		require.NoError(t, j.Save(changed, true))
		stale, err := os.ReadFile("testdata/a.lease")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "a.lease"), stale, 0o600))

		entry := open(t, dir, j.BootID, log).Entries()[0]
		require.Empty(t, entry.Quarantine, name)
		if lease := entry.Config.Lease(); lease != nil {
			require.Empty(t, lease.DNSServers, name)
		}
		require.NoFileExists(t, filepath.Join(dir, "a.lease"), name)
	}
}
