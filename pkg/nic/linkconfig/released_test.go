// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompatHopFile(t *testing.T) {
	paths, err := filepath.Glob("../../../api/released/*/stored/nics/*" + hopSuffix)
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		released, err := os.ReadFile(path)
		require.NoError(t, err)
		config := &Config{record: record{Name: "eth1"}}
		require.NoError(t, json.Unmarshal(released, &config.Multipath))
		files := hopFiles(filepath.Join(t.TempDir(), "nics"))
		require.NoError(t, files.locked(func() error { return files.write(config) }))
		written, err := os.ReadFile(filepath.Join(string(files), filepath.Base(path)))
		require.NoError(t, err, "Keep the released file name.")
		require.JSONEq(t, string(released), string(written), "Keep the released JSON tags.")
		sets, err := files.read()
		require.NoError(t, err)
		require.Len(t, sets, len(config.Multipath))
	}
}
