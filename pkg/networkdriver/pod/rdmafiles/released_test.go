// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdmafiles

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompatHoldings(t *testing.T) {
	paths, err := filepath.Glob("../../../../api/released/*/stored/rdma/*" + suffix)
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		stored, err := os.ReadFile(path)
		require.NoError(t, err)
		h := &Holders{Logger: slog.New(slog.DiscardHandler), Dir: filepath.Join(t.TempDir(), "rdma")}
		device := strings.TrimSuffix(filepath.Base(path), suffix)
		require.NoError(t, os.Mkdir(h.Dir, 0o700))
		require.NoError(t, os.WriteFile(h.path(device), stored, 0o600))

		h.load()
		require.NoError(t, h.store(device, h.byDevice[device]))
		written, err := os.ReadFile(h.path(device))
		require.NoError(t, err)
		require.Equal(t, string(stored), string(written))
	}
}
