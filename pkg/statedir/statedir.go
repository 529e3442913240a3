// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package statedir stores small state files in a directory that only its owner can write to. A write is atomic and
// durable, even if the process or the machine stops. Reads refuse anything but a regular file.
package statedir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

// ErrNotFile is wrapped by the error for a path that is not a regular file.
var ErrNotFile = errors.New("not a regular file")

// Make creates the directory with mode 0700 if it does not exist. It refuses a directory that other users can write to,
// because the files in it decide what happens to network interfaces.
func Make(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the state directory: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return fmt.Errorf("stat the state directory: %w", err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || int(st.Uid) != os.Geteuid() || st.Mode&0o022 != 0 {
		return fmt.Errorf("%s has mode %#o and owner %d: it must be a directory of user %d that nobody else may write to", dir, st.Mode, st.Uid, os.Geteuid())
	}
	return nil
}

// Read reads at most limit bytes of the file. It does not follow a symbolic link or block on a FIFO: for anything but a
// regular file, the error wraps [ErrNotFile].
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, unix.ELOOP) {
		return nil, fmt.Errorf("%w: it is a symbolic link", ErrNotFile)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, ErrNotFile
	}
	return io.ReadAll(io.LimitReader(f, limit))
}

// Temp returns the path of the temporary file that [Write] renames to path.
func Temp(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".tmp")
}

// Write replaces the file's content and returns once it is durable. The caller must not write the same file
// concurrently.
func Write(path string, data []byte) error {
	return atomicfile.Write(path, data, 0o600, atomicfile.Durable(), atomicfile.TempPath(Temp(path)))
}

// Remove removes the file if it exists, and any temporary file that a killed writer left.
func Remove(path string) error {
	var removed bool
	for _, path := range []string{path, Temp(path)} {
		err := os.Remove(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		removed = removed || err == nil
	}
	if !removed {
		return nil
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}
