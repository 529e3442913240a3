// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestNoexecHook(t *testing.T) {
	f, gate := newHooked(t)
	f.Hook = filepath.Join(testenv.MountedDir(t, unix.MS_NOEXEC), "hook")
	require.NoError(t, os.WriteFile(f.Hook, nil, 0o755))
	require.NoError(t, f.OpenGate(gate))
	state, _ := f.State()
	require.ErrorContains(t, state.Problem, "is mounted noexec; to fix it: set the Helm value agent.gateHook.hostDir")
	require.Empty(t, hooksOf(t, f, gate.Requests...), "the hook would fail every container")
}
