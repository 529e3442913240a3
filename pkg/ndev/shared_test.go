// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestShared checks that a macvlan or ipvlan parent is listed once for itself and once for each subinterface.
func TestShared(t *testing.T) {
	out, errOut, err := newFakeAPI(t, "testdata/shared.yaml").run("--no-headers", "-o", "wide")
	require.NoError(t, err)
	require.Empty(t, errOut)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	require.Len(t, lines, 4, out)
	for i, want := range [][]string{
		{"macvlan-eth1 ", "Full"},
		{"macvlan-eth1-aaaaaaaa-0000-4000-8000-000000000001", "default/a", "Attached"},
		{"macvlan-eth1-aaaaaaaa-0000-4000-8000-000000000002", "default/b", "Allotted"},
		{"macvlan-eth2 ", "Free"},
	} {
		for _, word := range want {
			require.Contains(t, lines[i], word)
		}
	}
}
