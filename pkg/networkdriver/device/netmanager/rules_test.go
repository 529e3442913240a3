// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netmanager

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRulesHoldOnlyPCIAddresses(t *testing.T) {
	dir := t.TempDir()
	New(dir).CoverVFs([]string{"0000:03:10.2", `x", RUN+="true`, "*", "0000:03:10.0", "0000:03:10.2"})
	require.Equal(t, []string{"0000:03:10.0", "0000:03:10.2"}, New(dir).VFs())
	New(dir).CoverVFs([]string{"*"})
	require.NoFileExists(t, filepath.Join(dir, vfRules))
}

func TestFailedWriteIsAProblemUntilItSucceeds(t *testing.T) {
	dir := t.TempDir()
	h := New(dir)
	obstacle := filepath.Join(dir, "udev")
	require.NoError(t, os.WriteFile(obstacle, nil, 0o600))
	h.CoverLinks()
	problems, changed := h.Problems()
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, linkRules)
	require.NoError(t, os.Remove(obstacle))
	h.CoverLinks()
	<-changed
	problems, _ = h.Problems()
	require.Empty(t, problems)
}

func TestSharedLinksOutlastTheAgent(t *testing.T) {
	dir := t.TempDir()
	h := New(dir)
	h.ShareLinks("macvlan", []int{7}, nil)
	h.ShareLinks("bridge", []int{9}, nil)
	before := h.read(linkRules)

	h = New(dir)
	h.CoverLinks()
	require.Equal(t, before, h.read(linkRules))
	h.ShareLinks("ipvlan", nil, []int{7})
	require.NotContains(t, h.read(linkRules), `ENV{IFINDEX}!="7"`)
	require.Contains(t, h.read(linkRules), `ENV{IFINDEX}!="9"`)
}
