// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// Cilium's cleanup deletes /run/cilium, which contains the journal's default directory. The journal therefore keeps
// each file in three places: in Dir, in Backup and in memory.
//
// Dir is authoritative as long as it has the ID file, because a write to Backup may fail. Without that file, Dir was
// deleted, and Open restores it from Backup.

// write replaces a file of Dir and its backup. The caller must hold j.mu.
func (j *Journal) write(path string, data []byte) error {
	err := statedir.Write(path, data)
	if errors.Is(err, fs.ErrNotExist) && j.repair(j.Dir) == nil {
		err = statedir.Write(path, data)
	}
	if err != nil {
		return err
	}
	name := filepath.Base(path)
	j.remember(name, data)
	if j.Backup != "" && statedir.Write(filepath.Join(j.Backup, name), data) == nil {
		delete(j.outdated, name) // otherwise Repair retries and reports the failure
	}
	return nil
}

// remove removes a file of Dir and its backup. The caller must hold j.mu.
func (j *Journal) remove(path string) error {
	if err := statedir.Remove(path); err != nil {
		return err
	}
	name := filepath.Base(path)
	delete(j.files, name)
	delete(j.outdated, name)
	if j.Backup != "" {
		_ = statedir.Remove(filepath.Join(j.Backup, name)) // Repair retries and reports a failure
	}
	return nil
}

// remember records the content of a file of Dir. The caller must hold j.mu.
func (j *Journal) remember(name string, data []byte) {
	if known, ok := j.files[name]; !ok || !bytes.Equal(known, data) {
		j.files[name] = data
		j.outdated[name] = true
	}
}

// loadFiles restores Dir if it was deleted, and reads its files into memory. The caller must hold j.mu.
//
// A restored journal gets a new ID. The backup may have missed a write, and only a new ID lets the
// records in the claims correct the restored journal.
func (j *Journal) loadFiles() error {
	if j.needsBackup() {
		if err := j.restoreFromBackup(); err != nil {
			return fmt.Errorf("restore %s from %s: %w", j.Dir, j.Backup, err)
		}
	}
	names, err := filesIn(j.Dir)
	clear(j.files)
	clear(j.outdated)
	for name := range names {
		// The code that decodes a file reports why it is unreadable.
		if data, err := statedir.Read(filepath.Join(j.Dir, name), maxLastConfig); err == nil {
			j.remember(name, data)
		}
	}
	return err
}

func (j *Journal) restoreFromBackup() error {
	names, err := filesIn(j.Backup)
	if err != nil || len(names) == 0 {
		return err
	}
	for name := range names {
		path := filepath.Join(j.Dir, name)
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		data, err := statedir.Read(filepath.Join(j.Backup, name), maxLastConfig)
		if err == nil {
			err = statedir.Write(path, data)
		}
		if err != nil {
			return err
		}
	}
	j.Logger.Warn("The journal was deleted and is restored from its backup", "directory", j.Dir, "backup", j.Backup)
	return nil
}

// needsBackup reports whether Dir was deleted and Backup can replace it. Other users must not be able to write to
// Backup.
func (j *Journal) needsBackup() bool {
	return j.Backup != "" && j.wasDeleted() && statedir.Make(j.Backup) == nil
}

// wasDeleted reports whether Dir has lost its ID file, or never had one.
func (j *Journal) wasDeleted() bool {
	_, err := os.Lstat(filepath.Join(j.Dir, idFile))
	return errors.Is(err, fs.ErrNotExist)
}

// filesIn returns the names of the files in dir that belong in a backup. A missing directory has none.
func filesIn(dir string) (map[string]bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	names := map[string]bool{}
	for _, e := range entries {
		if name := e.Name(); !e.IsDir() && name != idFile && name != lockFile && !strings.HasPrefix(name, ".") {
			names[name] = true
		}
	}
	return names, err
}

// Repair rewrites deleted files from memory, takes deleted locks again, and brings the backup up to date. It does
// nothing until the journal is locked and open.
func (j *Journal) Repair() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	now, isReliable := j.stampDirs()
	if isReliable && now == j.repaired && (j.Backup == "" || len(j.outdated) == 0) {
		return nil
	}
	err := errors.Join(j.repair(j.Dir), j.repair(j.Backup))
	j.repaired = (dirStamps{})
	if err == nil && isReliable && j.isInUse() {
		j.repaired = now
	}
	return err
}

// dirStamps change whenever a file of Dir or Backup is created, replaced or deleted. They save the periodic repair from
// listing a file for each device.
type dirStamps [2]struct {
	inode   uint64
	changed unix.Timespec
}

func (j *Journal) stampDirs() (stamps dirStamps, isReliable bool) {
	for i, dir := range []string{j.Dir, cmp.Or(j.Backup, j.Dir)} {
		var st unix.Stat_t
		// File times are coarse, so a change just after a recent one may not show.
		if unix.Stat(dir, &st) != nil || time.Since(time.Unix(st.Ctim.Unix())) < time.Second {
			return stamps, false
		}
		stamps[i].inode = st.Ino
		stamps[i].changed = st.Ctim
	}
	return stamps, true
}

// isInUse reports whether the journal is locked and open. The caller must hold j.mu.
func (j *Journal) isInUse() bool { return j.id != "" && len(j.locks) > 0 }

// repair repairs Dir or Backup. The caller must hold j.mu.
func (j *Journal) repair(dir string) error {
	if dir == "" || !j.isInUse() {
		return nil
	}
	err := j.relock(dir)
	switch {
	case err != nil:
	case dir == j.Dir:
		err = j.rewriteDeleted()
	default:
		err = j.updateBackup()
	}
	if err != nil {
		return fmt.Errorf("repair the journal in %s: %w", dir, err)
	}
	return nil
}

func (j *Journal) rewriteDeleted() error {
	present, err := filesIn(j.Dir)
	if err != nil {
		return err
	}
	deleted := j.wasDeleted()
	for name, data := range j.files {
		// An administrator ends a quarantine by removing the device's file.
		if present[name] || (!deleted && j.isQuarantined(strings.TrimSuffix(name, suffix))) {
			continue
		}
		path := filepath.Join(j.Dir, name)
		if err := statedir.Write(path, data); err != nil {
			return err
		}
		j.Logger.Warn("Restored a deleted file of the journal", "file", path)
	}
	if !deleted {
		return nil
	}
	// The ID comes last, because it marks the directory as complete.
	return statedir.Write(filepath.Join(j.Dir, idFile), []byte(j.id))
}

func (j *Journal) isQuarantined(device string) bool {
	e, _, found := j.Table.Get(j.DB.ReadTxn(), ByName(device))
	return found && e.Quarantine != ""
}

func (j *Journal) updateBackup() error {
	present, err := filesIn(j.Backup)
	if err != nil {
		return err
	}
	for name := range present {
		if _, wanted := j.files[name]; wanted {
			continue
		}
		if err := statedir.Remove(filepath.Join(j.Backup, name)); err != nil {
			return err
		}
	}
	for name, data := range j.files {
		if present[name] && !j.outdated[name] {
			continue
		}
		if err := statedir.Write(filepath.Join(j.Backup, name), data); err != nil {
			return err
		}
		delete(j.outdated, name)
	}
	return nil
}

// CheckMounts returns an error if one of the journal's directories is a mount of a directory that was deleted on the
// node. No file can be created there, and only a new container gets a new mount.
func (p Params) CheckMounts() error {
	for _, dir := range []string{p.Dir, p.Backup} {
		var st unix.Stat_t
		if unix.Stat(dir, &st) == nil && st.Nlink == 0 {
			return fmt.Errorf("the node's directory that is mounted at %s was deleted", dir)
		}
	}
	return nil
}

// repairInterval is how long a deleted journal goes unnoticed. It is much shorter than the gate hook's wait for
// its file.
const repairInterval = 2 * time.Second

// KeepRepaired rewrites deleted files of the journal that named returns, which is nil before the session exists. If a
// mounted directory itself was deleted, it stops the agent, so that kubelet starts a container with a new mount. It
// also checks that the journal can be written.
func (j *Journal) KeepRepaired(ctx context.Context, health cell.Health, named func() *Journal, agent hive.Shutdowner,
) error {
	var failing logging.Problems[string]
	for concurrency.Sleep(ctx, repairInterval) {
		crashpoint.Here(crashpoint.AgentTimer)
		var err error
		if current := named(); current != nil {
			err = current.Repair()
			current.CheckWritable()
		}
		if lost := j.CheckMounts(); lost != nil {
			j.Logger.Error("The agent needs a restart, which restores the journal from the other copy", "reason", lost)
			err := fmt.Errorf("the agent must be restarted: %w", lost)
			agent.Shutdown(hive.ShutdownWithError(err))
			return err // Cilium's agent keeps running, and the NodeConfig then has the error.
		}
		if err == nil {
			if failing.Solved() {
				health.OK("The journal has both copies again")
			}
			continue
		}
		j.Logger.Log(ctx, failing.Level(err.Error(), slog.LevelWarn),
			"The journal has only one copy; mount both of its directories from the node, writable", "error", err)
		health.Degraded("The journal has only one copy", err)
	}
	return nil
}
