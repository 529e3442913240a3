// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRemoveStaleSocket(t *testing.T) {
	root := t.TempDir()
	path, _ := Config{KubeletRootDir: root, DriverName: "d"}.socketPaths()
	require.NoError(t, RemoveStaleSocket(root, "d"))
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	require.NoError(t, err)
	require.NoError(t, RemoveStaleSocket(root, "d"))
	require.FileExists(t, path, "another agent listens")
	listener.SetUnlinkOnClose(false)
	require.NoError(t, listener.Close())
	require.NoError(t, RemoveStaleSocket(root, "d"))
	require.NoFileExists(t, path)
}
