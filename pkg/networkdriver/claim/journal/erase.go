// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Erase removes the files of an open journal that has no entries, and leaves other files. The backup goes first,
// because it may be outdated, and would replace a directory that has lost its ID.
func (j *Journal) Erase() error {
	if entries := j.Entries(); len(entries) > 0 {
		return fmt.Errorf("the journal in %s still has device %s", j.Dir, entries[0].Name)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, dir := range []string{j.Backup, j.Dir} {
		files, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("erase the journal: %w", err)
		}
		for _, file := range files {
			if file.IsDir() || !isOwnFile(file.Name()) {
				continue
			}
			if err := os.Remove(filepath.Join(dir, file.Name())); err != nil {
				return fmt.Errorf("erase the journal: %w", err)
			}
		}
	}
	return nil
}

// isOwnFile also accepts the temporary file of an interrupted write.
func isOwnFile(name string) bool {
	if temporary, found := strings.CutSuffix(name, ".tmp"); found {
		name = strings.TrimPrefix(temporary, ".")
	}
	return slices.Contains([]string{idFile, lockFile, lastConfigFile, trialFile}, name) ||
		slices.Contains([]string{suffix, leaseSuffix, claimSuffix, renameSuffix}, filepath.Ext(name))
}
