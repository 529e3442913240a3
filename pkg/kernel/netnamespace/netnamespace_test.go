// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func idOf(t *testing.T, path string) ID {
	t.Helper()
	ns, err := Open(path)
	require.NoError(t, err)
	defer ns.Close()
	return ns.ID
}

func openFDs(t *testing.T) int {
	t.Helper()
	fds, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	return len(fds)
}

func TestOpen(t *testing.T) {
	path := testenv.NetNS(t)
	require.Equal(t, idOf(t, path), idOf(t, path))
	require.NotEqual(t, idOf(t, "/proc/thread-self/ns/net"), idOf(t, path))

	require.NoError(t, unix.Unmount(path, unix.MNT_DETACH))
	pipe := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, unix.Mkfifo(pipe, 0o600))
	before := openFDs(t)
	for name, path := range map[string]string{
		"unmounted mount point": path,
		"missing":               filepath.Join(t.TempDir(), "missing"),
		"exited process":        "/proc/4194304/ns/net",
		"mount namespace":       "/proc/thread-self/ns/mnt",
		"a pipe":                pipe,
	} {
		_, err := Open(path)
		require.ErrorIs(t, err, ErrNone, name)
	}
	require.Equal(t, before, openFDs(t))
}
