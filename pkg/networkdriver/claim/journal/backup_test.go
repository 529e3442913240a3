// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// directories are the two directories of a node's journal.
type directories struct{ dir, backup string }

func newDirectories(t *testing.T) directories {
	return directories{filepath.Join(t.TempDir(), "cilium", "networkdriver"), filepath.Join(t.TempDir(), "backup")}
}

// withoutBackup is what an older agent knows.
func (d directories) withoutBackup() directories { return directories{dir: d.dir} }

func (d directories) journal(t *testing.T) *Journal {
	db := statedb.New()
	table, err := NewTable(db)
	require.NoError(t, err)
	return New(Params{
		Logger: slog.New(slog.DiscardHandler), DB: db, Table: table, Dir: d.dir, Backup: d.backup, BootID: "boot", NodeName: "node",
		DriverName: "driver",
	})
}

// start does what an agent does at its start.
func (d directories) start(t *testing.T) (j *Journal, stop func()) {
	j = d.journal(t)
	stop, err := j.Lock(t.Context(), func(string) {})
	require.NoError(t, err)
	t.Cleanup(stop)
	require.NoError(t, j.Open())
	return j, stop
}

func (d directories) isLocked(t *testing.T) bool {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	unlock, err := d.journal(t).Lock(ctx, func(problem string) {
		if problem != "" {
			cancel()
		}
	})
	if err == nil {
		unlock()
	}
	return err != nil
}

func contentOf(t *testing.T, dir string) map[string]string {
	names, err := filesIn(dir)
	require.NoError(t, err)
	content := map[string]string{}
	for name := range names {
		data, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		content[name] = string(data)
	}
	return content
}

var (
	firstClaim  = tables.ClaimRef{Namespace: "ns", Name: "first", UID: "first"}
	secondClaim = tables.ClaimRef{Namespace: "ns", Name: "second", UID: "second"}
)

func TestDeletedFilesAreRewritten(t *testing.T) {
	d := newDirectories(t)
	j, _ := d.start(t)
	require.NoError(t, j.MarkNeedsReprepare(firstClaim))
	require.NoError(t, j.MarkNeedsReprepare(secondClaim))
	require.NoError(t, j.ClearNeedsReprepare(secondClaim.UID))
	want := contentOf(t, d.dir)
	require.Len(t, want, 1)
	require.Equal(t, want, contentOf(t, d.backup))

	for _, deleted := range [][]string{
		{filepath.Join(d.dir, "first.claim")}, {filepath.Dir(d.dir)}, {d.backup}, {d.dir, d.backup},
	} {
		for _, path := range deleted {
			require.NoError(t, os.RemoveAll(path))
		}
		require.NoError(t, j.Repair())
		require.Equal(t, want, contentOf(t, d.dir), deleted)
		require.Equal(t, want, contentOf(t, d.backup), deleted)
		id, err := os.ReadFile(filepath.Join(d.dir, idFile))
		require.NoError(t, err)
		require.Equal(t, j.ID(), string(id))
		require.True(t, d.withoutBackup().isLocked(t), deleted)
		require.True(t, directories{dir: d.backup}.isLocked(t), deleted)
	}

	require.NoError(t, os.RemoveAll(d.dir))
	require.NoError(t, j.MarkNeedsReprepare(secondClaim), "a write does not wait for the next repair")
	require.Len(t, contentOf(t, d.dir), 2)
}

func TestRepairNoticesADeletionAfterAQuietTime(t *testing.T) {
	d := newDirectories(t)
	j, _ := d.start(t)
	require.NoError(t, j.MarkNeedsReprepare(firstClaim))
	require.Eventually(t, func() bool { return j.Repair() == nil && j.repaired != dirStamps{} },
		time.Minute, 50*time.Millisecond)
	backup := filepath.Join(d.backup, "first.claim")
	require.NoError(t, os.Remove(backup))
	require.NoError(t, j.Repair())
	require.FileExists(t, backup)
}

func TestRestoreFromBackup(t *testing.T) {
	d := newDirectories(t)
	j, stop := d.start(t)
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	config.Name = "node"
	require.NoError(t, j.SaveConfig(config, nil, nil))
	require.NoError(t, j.MarkNeedsReprepare(firstClaim))
	want := contentOf(t, d.dir)
	require.NoError(t, os.RemoveAll(d.dir))
	require.True(t, d.isLocked(t), "the backup's lock keeps a second agent out")
	stop()

	last, err := d.journal(t).LastConfig()
	require.NoError(t, err)
	require.NotNil(t, last, "the agent reads it before it opens the journal")
	next, _ := d.start(t)
	require.Equal(t, want, contentOf(t, d.dir))
	require.Equal(t, []tables.ClaimRef{firstClaim}, next.ClaimsToReprepare())
	require.NotEqual(t, j.ID(), next.ID())
}

func TestOlderAgentsJournalWins(t *testing.T) {
	d := newDirectories(t)
	j, stop := d.start(t)
	require.NoError(t, j.MarkNeedsReprepare(firstClaim))
	stop()

	older, stop := d.withoutBackup().start(t)
	require.True(t, d.isLocked(t))
	require.NoError(t, older.ClearNeedsReprepare(firstClaim.UID))
	require.NoError(t, older.MarkNeedsReprepare(secondClaim))
	stop()

	next, _ := d.start(t)
	require.NoError(t, next.Repair())
	require.Equal(t, []tables.ClaimRef{secondClaim}, next.ClaimsToReprepare())
	require.Equal(t, j.ID(), next.ID())
	require.Equal(t, contentOf(t, d.dir), contentOf(t, d.backup))
}

func TestOnlyAnAdministratorEndsAQuarantine(t *testing.T) {
	d := newDirectories(t)
	entry := filepath.Join(d.dir, "vf0.json")
	require.NoError(t, os.MkdirAll(d.dir, 0o700))
	require.NoError(t, os.WriteFile(entry, []byte("damaged"), 0o600))
	j, _ := d.start(t)

	require.NoError(t, os.RemoveAll(d.dir))
	_, err := j.Reread("vf0")
	require.Error(t, err)
	require.NoError(t, j.Repair())
	require.FileExists(t, entry)

	require.NoError(t, os.Remove(entry))
	require.NoError(t, j.Repair())
	_, err = j.Reread("vf0")
	require.NoError(t, err)
	require.NoError(t, j.Repair())
	require.Empty(t, j.Entries())
	require.Empty(t, contentOf(t, d.dir))
	require.Empty(t, contentOf(t, d.backup))
}

func TestUnusableBackupStopsNothing(t *testing.T) {
	d := newDirectories(t)
	require.NoError(t, os.WriteFile(d.backup, nil, 0o600))
	j, _ := d.start(t)
	require.NoError(t, j.MarkNeedsReprepare(firstClaim))
	require.ErrorContains(t, j.Repair(), d.backup)

	require.NoError(t, os.Remove(d.backup))
	require.NoError(t, j.Repair())
	require.Equal(t, contentOf(t, d.dir), contentOf(t, d.backup))
}

func TestDeletedMount(t *testing.T) {
	testenv.Privileged(t)
	onNode := t.TempDir()
	p := Params{Dir: t.TempDir()}
	require.NoError(t, unix.Mount(onNode, p.Dir, "", unix.MS_BIND, ""))
	defer func() { require.NoError(t, unix.Unmount(p.Dir, 0)) }()
	require.NoError(t, p.CheckMounts())
	require.NoError(t, os.Remove(onNode))
	require.ErrorContains(t, p.CheckMounts(), p.Dir+" was deleted")
}
