// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// trialFile exists for a moment while the agent tries whether it can write. The dot keeps it out of the backup.
const trialFile = ".trial"

// CheckWritable updates [Journal.Unwritable]. It writes a file only if the file system looks full or read-only, or if a
// write has failed. It does nothing until the journal is locked and open.
func (j *Journal) CheckWritable() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.isInUse() || (!j.hasFailedWrite && hasRoom(j.Dir)) {
		return
	}
	path := filepath.Join(j.Dir, trialFile)
	err := statedir.Write(path, make([]byte, maxSize))
	_ = statedir.Remove(path) // The next trial replaces a file that remains.
	if errors.Is(err, fs.ErrNotExist) {
		return // Repair restores a deleted directory.
	}
	j.hasFailedWrite = err != nil
	message := ""
	if err != nil {
		if errno, found := errors.AsType[unix.Errno](err); found {
			err = errno // The trial's file name would only confuse.
		}
		message = problem.Sprintf("the journal in %s cannot be written, so no new pod gets a device: %v", j.Dir, err).
			Fix("on the node, make sure that this directory's file system has free space and is writable")
	}
	if former, _ := j.Unwritable.Get(); former != message {
		j.Unwritable.Set(message)
	}
}

func hasRoom(dir string) bool {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return false
	}
	// A file system without a limit reports a total of 0.
	hasBlocks := st.Blocks == 0 || st.Bavail*uint64(st.Bsize) >= maxSize
	hasInodes := st.Files == 0 || st.Ffree > 0
	return hasBlocks && hasInodes && st.Flags&unix.ST_RDONLY == 0
}
