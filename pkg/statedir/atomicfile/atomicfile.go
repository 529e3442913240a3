// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package atomicfile replaces a file so that readers see either the old or the new content, never a partial write.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// tmpfsMagic is the file system type of tmpfs.
const tmpfsMagic = 0x01021994

// Option changes how [Write] works.
type Option func(*options)

type options struct {
	durable  bool
	tempPath string
}

// Durable makes Write sync the file and its directory, so that the new content survives a power failure. On a tmpfs, no
// file survives a power failure, so Write skips the sync there.
func Durable() Option { return func(o *options) { o.durable = true } }

// TempPath makes Write use a fixed temporary file, which must be in the target's directory. The caller can then find
// the file after a crash, but must not write the same target concurrently.
func TempPath(path string) Option { return func(o *options) { o.tempPath = path } }

// Write writes data to a temporary file and renames that file to path. The file gets exactly the given mode, regardless
// of the umask. By default the temporary file is named ".<name>.<random>.tmp", and nothing is synced.
func Write(path string, data []byte, mode fs.FileMode, opts ...Option) error {
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	o.durable = o.durable && !isTmpfs(filepath.Dir(path))
	tmp, err := o.createTemp(path)
	if err != nil {
		return err
	}
	_, err = tmp.Write(data)
	err = errors.Join(err, tmp.Chmod(mode))
	if err == nil && o.durable {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(tmp.Name())
		return err
	}
	if o.durable {
		return syncDir(filepath.Dir(path))
	}
	return nil
}

func (o options) createTemp(path string) (*os.File, error) {
	if o.tempPath == "" {
		return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.tmp")
	}
	// Without O_NONBLOCK, package os sets and clears that flag with four more system calls.
	f, err := os.OpenFile(o.tempPath, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		// Remove any file that has this name, such as a symbolic link, so that it does not block every later write.
		_ = os.Remove(o.tempPath)
	}
	return f, err
}

// SyncDir makes the creation, renaming and removal of files in dir survive a power failure.
func SyncDir(dir string) error {
	if isTmpfs(dir) {
		return nil
	}
	return syncDir(dir)
}

func isTmpfs(dir string) bool {
	var st syscall.Statfs_t
	return syscall.Statfs(dir, &st) == nil && st.Type == tmpfsMagic
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
