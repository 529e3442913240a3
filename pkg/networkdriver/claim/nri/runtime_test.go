// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHookBlocks(t *testing.T) {
	for release, want := range map[string]bool{
		"v1.7.35": true, "2.1.9": true, "v2.3.1": true, "unknown": true, "v2.3.2-k3s1": false, "v2.4.2": false,
	} {
		require.Equal(t, want, locksShimDuringHooks("containerd", release), release)
	}
	// The model's version is 1.37.0.
	for runtime, want := range map[string]bool{"containerd": true, crio: false} {
		_, p := startModel(t, newFixture(t), runtime)
		require.Equal(t, want, p.hookBlocks.Load(), runtime)
	}
}
