// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkClaim measures the journal's share of Prepare and Unprepare, with a backup and on a tmpfs like /run.
func BenchmarkClaim(b *testing.B) {
	j := open(b, testenv.MountedDir(b, 0)+"/journal", "boot", slog.New(slog.DiscardHandler))
	j.Backup = testenv.MountedDir(b, 0)
	r := row("vf0")
	r.PreparedDevice = fakeDevice{pad: strings.Repeat("x", 2000)}
	for b.Loop() {
		require.NoError(b, j.Save(r, false))
		require.NoError(b, j.Save(r, true))

		require.NoError(b, j.MarkNeedsReprepare(r.ClaimRef()))
		require.NoError(b, j.Save(r, false))
		require.NoError(b, j.Remove(r))
		require.NoError(b, j.ClearNeedsReprepare(r.ClaimUID))
	}
}
