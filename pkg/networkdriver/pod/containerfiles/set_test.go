// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package containerfiles

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSetKeepsOrderAndRetries(t *testing.T) {
	dir := t.TempDir()
	var calls []string
	var failure error
	kind := Kind{
		Name: "test file",
		Write: func(path string, data []byte) error {
			calls = append(calls, "write "+filepath.Base(path))
			if failure != nil {
				return failure
			}
			return WriteSpec(path, data)
		},
		Remove: func(path string) error {
			calls = append(calls, "remove "+filepath.Base(path))
			if failure != nil {
				return failure
			}
			return os.Remove(path)
		},
	}
	a := File{kind, filepath.Join(dir, "a"), []byte("1")}
	b := File{kind, filepath.Join(dir, "b"), []byte("2")}
	changes := 0
	s := NewSet(slog.New(slog.DiscardHandler), func() { changes++ })

	failure = errors.New("disk full")
	require.EqualError(t, s.Write("key", a, b), "write test file: disk full")
	s.Repair()
	require.Equal(t, []string{"write a", "write a"}, calls, "b depends on a")
	require.ErrorIs(t, s.Err(), failure)
	require.Equal(t, 1, changes, "the same error is not a change")
	names, err := s.List(dir)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, names, "desired files are listed even if they are missing")

	calls = nil
	failure = nil
	s.Repair()
	s.Repair()
	require.Equal(t, []string{"write a", "write b"}, calls, "correct files are not rewritten")
	require.NoError(t, s.Err())
	require.Equal(t, 2, changes)

	calls = nil
	failure = errors.New("read-only")
	require.ErrorIs(t, s.Remove("key", a, b), failure)
	failure = nil
	s.Repair()
	s.Repair()
	require.Equal(t, []string{"remove b", "remove b", "remove a"}, calls)
	require.Empty(t, s.groups)
	require.NoFileExists(t, a.Path)
}

func TestRepairNoticesAChangeOfAVerifiedFile(t *testing.T) {
	file := File{Kind{Write: func(path string, data []byte) error { return WriteSpec(path, data) }},
		filepath.Join(t.TempDir(), "a"), []byte("1")}
	s := NewSet(slog.New(slog.DiscardHandler), func() {})
	require.NoError(t, s.Write("key", file))
	require.Eventually(t, func() bool {
		s.Repair()
		return len(s.groups["key"].verified) == 1
	}, time.Minute, 100*time.Millisecond)
	require.NoError(t, os.WriteFile(file.Path, []byte("2"), 0o644)) // the same inode and size
	s.Repair()
	data, err := os.ReadFile(file.Path)
	require.NoError(t, err)
	require.Equal(t, file.Data, data)
}
