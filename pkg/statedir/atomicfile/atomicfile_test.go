// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Fatalf("%s contains %q (%v), want %q", path, got, err, want)
	}
}

func TestWriteReplacesContentAndMode(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for _, opts := range [][]Option{nil, {Durable(), TempPath(path + ".next")}} {
		must(t, Write(path, []byte("old and long"), 0o600, opts...))
		must(t, Write(path, []byte("new"), 0o666, opts...))
		checkFile(t, path, "new")
		info, err := os.Stat(path)
		must(t, err)
		if entries, _ := os.ReadDir(dir); info.Mode() != 0o666 || len(entries) != 1 {
			t.Fatalf("the mode is %s and the directory contains %v", info.Mode(), entries)
		}
	}
}

func TestFailedWriteLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "directory")
	must(t, os.Mkdir(path, 0o700))
	err := Write(path, nil, 0o600)
	if entries, _ := os.ReadDir(dir); err == nil || len(entries) != 1 {
		t.Fatalf("Write returned %v and the directory contains %v", err, entries)
	}
}

func TestWriteDoesNotFollowSymlinkAtTempPath(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	tmp := filepath.Join(dir, "tmp")
	other := filepath.Join(dir, "other")
	must(t, os.WriteFile(other, []byte("other"), 0o600))
	must(t, os.Symlink(other, tmp))
	if Write(path, []byte("new"), 0o600, TempPath(tmp)) == nil {
		t.Fatal("Write followed the symbolic link")
	}
	must(t, Write(path, []byte("new"), 0o600, TempPath(tmp)))
	checkFile(t, other, "other")
}
