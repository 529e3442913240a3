// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package containerfiles

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachChangeIsReportedOnce(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "parent")
	dir := filepath.Join(parent, "dir")
	file := filepath.Join(dir, "file")
	var w dirWatch
	stop := w.Start()
	for range 2 {
		require.True(t, w.Changed(dir), "a missing directory")
	}
	for i, change := range []func() error{
		func() error { return os.MkdirAll(dir, 0o700) },
		func() error { return os.WriteFile(file, []byte("new"), 0o600) },
		func() error { return os.WriteFile(file, []byte("in place"), 0o600) },
		func() error { return os.Chmod(file, 0o400) },
		func() error { return os.Rename(file, file+"2") },
		func() error { return os.Remove(file + "2") },
		func() error { return errors.Join(os.Rename(parent, parent+"2"), os.MkdirAll(dir, 0o700)) },
	} {
		require.NoError(t, change())
		require.True(t, w.Changed(dir), i)
		require.False(t, w.Changed(dir), i)
	}
	stop()
	require.True(t, w.Changed(dir))
}
