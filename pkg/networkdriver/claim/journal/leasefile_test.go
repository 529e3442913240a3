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
}

// asReleased returns a journal in which release 0.13.0 has saved the row of [leased].
func asReleased(t *testing.T) (dir string) {
	dir = filepath.Join(t.TempDir(), "journal")
	saved := leased()
	lease := saved.Config.Lease()
	*lease = types.Lease{Address: lease.Address, Server: lease.Server, Expires: lease.Expires}
	require.NoError(t, open(t, dir, "boot", slog.New(slog.DiscardHandler)).Save(saved, true))
	addLeaseFile(t, dir)
	return dir
}

// addLeaseFile writes the file that release 0.13.0 has kept for the row of [leased].
func addLeaseFile(t *testing.T, dir string) {
	released, err := os.ReadFile("testdata/a.lease")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.lease"), released, 0o600))
}

func requireMigrated(t *testing.T, dir string) {
	t.Helper()
	for _, start := range []string{"the first start", "a start without the file"} {
		entry := open(t, dir, "boot", slog.New(slog.DiscardHandler)).Entries()[0]
		require.Equal(t, leased().Config.Lease(), entry.Config.Lease(), start)
		require.NoFileExists(t, filepath.Join(dir, "a.lease"))
	}
}

func TestLeaseFileMovesIntoItsEntry(t *testing.T) {
	dir := asReleased(t)
	requireMigrated(t, dir)

	t.Log("The agent is killed after it has written the entry, and before it has removed the file.")
	addLeaseFile(t, dir)
	requireMigrated(t, dir)
}

func TestLeaseFileStaysUntilItsEntryIsWritten(t *testing.T) {
	dir := asReleased(t)
	obstacle := filepath.Join(dir, ".a.json.tmp") // A directory in place of the temporary file fails the write.
	require.NoError(t, os.MkdirAll(filepath.Join(obstacle, "content"), 0o700))
	params := open(t, filepath.Join(t.TempDir(), "other"), "boot", slog.New(slog.DiscardHandler)).Params
	params.Dir = dir
	j := New(params)
	require.NoError(t, j.Open(), "running pods need their leases also on a full disk")
	require.Equal(t, leased().Config.Lease(), j.Entries()[0].Config.Lease())
	require.FileExists(t, filepath.Join(dir, "a.lease"))

	require.NoError(t, os.RemoveAll(obstacle))
	require.NoError(t, j.Save(leased(), true))
	require.NoFileExists(t, filepath.Join(dir, "a.lease"))
	requireMigrated(t, dir)
}

// Release 0.13.0 has written the lease file first, so it may have been killed before it wrote the entry.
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
		changed.Config.Lease().DNSServers = nil
		change(j, changed)
		require.NoError(t, j.Save(changed, true))
		addLeaseFile(t, dir)

		entry := open(t, dir, j.BootID, log).Entries()[0]
		require.Empty(t, entry.Quarantine, name)
		if lease := entry.Config.Lease(); lease != nil {
			require.Empty(t, lease.DNSServers, name)
		}
		require.NoFileExists(t, filepath.Join(dir, "a.lease"), name)
	}
}
