// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestUnwritableJournalIsReportedWhileItLasts(t *testing.T) {
	testenv.Privileged(t)
	disk := t.TempDir()
	require.NoError(t, unix.Mount("small", disk, "tmpfs", 0, "size=256k"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(disk, unix.MNT_DETACH)) })
	j, _ := directories{dir: filepath.Join(disk, "journal")}.start(t)
	check := func() string {
		j.CheckWritable()
		message, _ := j.Unwritable.Get()
		return message
	}
	require.Empty(t, check())

	filler := filepath.Join(disk, "filler")
	require.ErrorIs(t, os.WriteFile(filler, make([]byte, 1<<20), 0o600), unix.ENOSPC)
	require.Contains(t, check(), "no space left on device", "no pod has to fail first")
	require.Error(t, j.Save(row("a"), true))
	require.NotEmpty(t, check())

	require.NoError(t, os.Remove(filler))
	require.Empty(t, check())
	require.NoFileExists(t, filepath.Join(j.Dir, trialFile))
	require.NoError(t, j.Save(row("a"), true))
}

func TestRemarksOutlastTheAgent(t *testing.T) {
	d := newDirectories(t)
	j, stop := d.start(t)
	remarked := row("a").With(func(r *tables.DRAAllocation) { r.Remarks = tables.Remarks{"NoHostAddress": "none"} })
	require.NoError(t, j.Save(remarked, true))
	require.NoError(t, j.Save(row("b"), true))
	stop()
	j, _ = d.start(t)
	require.Equal(t, remarked, j.Entries()[0].Row(fakeDevice{}))
	require.Contains(t, contentOf(t, d.dir)["a.json"], `"remarks":{"NoHostAddress":"none"}`)
	require.NotContains(t, contentOf(t, d.dir)["b.json"], "remarks")
}
