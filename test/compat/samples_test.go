// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package compat checks that the current code reads what a release stored, and that it writes the same bytes or
// migrates all of them, so that an upgrade loses nothing. The samples are in api/released/VERSION/stored. tools/compat
// checks the names that users depend on.
package compat

import (
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

var recordDir = flag.String("record", "", "directory of samples to write again with the current code; for tools/compat")

const (
	driverName = "networkdriver.cilium.io"
	nodeName   = "node1"
	bootID     = "5d1e1c1a-8c5e-4a56-9d0e-0b7c6f1f3a11"
	claimUID   = "0c9a1f4e-6f0b-4c1d-8a52-7d3e9b2c4f60"

	unreadable = "The current code cannot read a file that a release stored. Keep the released JSON tags and file names."
	different  = "The current code stores other data than the release did for the same input, so an upgrade loses data. " +
		"Keep the released JSON tags, and omit a new field when it is empty."
)

var logger = slog.New(slog.DiscardHandler)

// sample is a file that a release wrote.
type sample struct {
	path string
	data []byte
}

func (s sample) name() string { return filepath.Base(s.path) }

// eachSample runs a subtest for every sample that matches the pattern, in every release.
func eachSample(t *testing.T, pattern string, test func(*testing.T, sample)) {
	dirs := []string{"../../api/released/*/stored", "testdata/unreleased/stored"}
	if *recordDir != "" {
		dirs = []string{*recordDir}
	}
	var paths []string
	for _, dir := range dirs {
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		require.NoError(t, err)
		paths = append(paths, found...)
	}
	require.NotEmpty(t, paths, "No sample matches %s.", pattern)
	for _, path := range paths {
		release := filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(path))))
		t.Run(release+"/"+filepath.Base(path), func(t *testing.T) { test(t, sample{path, read(t, path)}) })
	}
}

// requireSame compares what the current code wrote with the sample. With -record, only the contents must be equal,
// and the written bytes replace the sample.
func (s sample) requireSame(t *testing.T, written []byte) {
	t.Helper()
	require.JSONEq(t, string(s.data), string(written), different)
	if *recordDir != "" {
		require.NoError(t, os.WriteFile(s.path, written, 0o644))
		return
	}
	require.Equal(t, string(s.data), string(written), different)
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return data
}

// write creates a file that only its owner can access, as the agent requires of its state, and returns the path.
func write(t *testing.T, data []byte, path ...string) string {
	t.Helper()
	file := filepath.Join(path...)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, data, 0o700))
	return file
}
