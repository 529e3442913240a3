// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crashpoint_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// TestReleaseHasNone builds the agent twice. The Makefile's build must contain no crash point, and the fault matrix's
// build must contain all.
func TestReleaseHasNone(t *testing.T) {
	testenv.FromMake(t)
	for _, tc := range []struct {
		name, tags string
		has        bool
	}{
		{"release", "grpcnotrace", false},
		{"faults", "grpcnotrace,crashpoints", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "cilium-agent")
			// The Makefile's flags are in the environment. Keep the symbols, so that the test can inspect them.
			cmd := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-w", "-tags="+tc.tags,
				"-o", program, "./cmd/cilium-agent")
			cmd.Dir = filepath.Join("..", "..")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, string(out))
			data, err := os.ReadFile(program)
			require.NoError(t, err)
			for _, p := range crashpoint.Points() {
				require.Equal(t, tc.has, bytes.Contains(data, []byte(p)), "%s", p)
			}
			for _, text := range []string{crashpoint.Dir, "pkg/crashpoint.act"} {
				require.Equal(t, tc.has, bytes.Contains(data, []byte(text)), "%s", text)
			}
		})
	}
}
