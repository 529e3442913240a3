// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package version

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestModuleVersion(t *testing.T) {
	ours := debug.Module{Path: module, Version: "v1.2.3"}
	other := debug.Module{Path: "example.com/agent", Version: "v9.0.0"}
	require.Equal(t, "v1.2.3", moduleVersion(&debug.BuildInfo{Main: ours}))
	require.Equal(t, "v1.2.3", moduleVersion(&debug.BuildInfo{Main: other, Deps: []*debug.Module{&ours}}))
	require.Equal(t, "dev", moduleVersion(&debug.BuildInfo{Main: other}))
	require.Equal(t, "dev", moduleVersion(&debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}}))
}
