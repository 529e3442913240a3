// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func TestNeedsReprepare(t *testing.T) {
	dir := t.TempDir()
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	a := tables.ClaimRef{Namespace: "default", Name: "a", UID: "11aa"}
	b := tables.ClaimRef{Namespace: "default", Name: "b", UID: "22bb"}
	j := open(t, dir, "boot", logger)
	for _, claim := range []tables.ClaimRef{b, a, b} {
		require.NoError(t, j.MarkNeedsReprepare(claim))
	}
	require.Equal(t, []tables.ClaimRef{a, b}, j.ClaimsToReprepare())
	require.Empty(t, j.Entries(), "a mark is not an entry")

	j = open(t, dir, "boot", logger)
	require.Equal(t, []tables.ClaimRef{a, b}, j.ClaimsToReprepare())
	require.NoError(t, j.ClearNeedsReprepare(a.UID))
	require.NoError(t, j.ClearNeedsReprepare(a.UID))
	require.Equal(t, []tables.ClaimRef{b}, j.ClaimsToReprepare())

	require.EqualError(t, j.MarkNeedsReprepare(tables.ClaimRef{Namespace: "default", Name: "c", UID: "../c"}),
		`mark claim default/c as needing to be prepared again: uid: "../c" is not a valid UID`)
	require.Empty(t, log.String())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "33cc.claim"), []byte("{"), 0o600))
	require.Equal(t, []tables.ClaimRef{b}, open(t, dir, "boot", logger).ClaimsToReprepare())
	require.Contains(t, log.String(), "33cc.claim")
	require.Empty(t, open(t, dir, "next boot", logger).ClaimsToReprepare())
	require.NoFileExists(t, filepath.Join(dir, "22bb.claim"))
}

// If the file cannot be written, the mark is kept in memory.
func TestNeedsReprepareWhenWriteFails(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, "boot", slog.New(slog.DiscardHandler))
	require.NoError(t, os.RemoveAll(dir))
	a := tables.ClaimRef{Namespace: "default", Name: "a", UID: "11aa"}
	require.ErrorContains(t, j.MarkNeedsReprepare(a), "11aa.claim")
	require.Equal(t, []tables.ClaimRef{a}, j.ClaimsToReprepare())
}
