// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBridgeLosesItsLastUplink(t *testing.T) {
	const lost = "BridgeFiltered pf the bridge br0 has lost its last uplink, up0"
	h := newBridgeHost(t, "")
	dir := filepath.Join(t.TempDir(), "uplinks")
	restartAgent := func() { h.k.state.uplinks = lastUplinks{dir: dir} }
	restartAgent()
	first := h.start(h.claim(1, ""))
	stored, err := os.ReadFile(filepath.Join(dir, "bridge-br0"))
	require.NoError(t, err)
	require.Equal(t, "up0", string(stored), "later releases must read this format")

	restartAgent()
	h.ip("link set up0 nomaster")
	require.Contains(t, h.health(first), lost)
	second := h.start(h.claim(2, ""))
	first.stop()
	require.Contains(t, h.health(second), lost, "a new pod is cut off too")
	h.ip("link set up0 master br0")
	require.NotContains(t, h.health(second), lost)

	h.ip("link set up0 nomaster")
	second.stop()
	restartAgent()
	private := h.start(h.claim(3, ""))
	require.Equal(t, "[]", h.health(private))
	h.ip("link set up0 master br0")
	require.NotContains(t, h.health(private), lost)
	h.ip("link del up0")
	require.Contains(t, h.health(private), lost, "the uplink has joined after the pod")
}

// The type is unexported, so its compatibility test is here and not in test/compat.
func TestCompatUplinkFile(t *testing.T) {
	dirs, err := filepath.Glob("../../../../api/released/*/stored/" + UplinksDir)
	require.NoError(t, err)
	require.NotEmpty(t, dirs)
	for _, released := range dirs {
		stored, err := os.ReadFile(filepath.Join(released, "bridge-br0"))
		require.NoError(t, err)
		uplinks := lastUplinks{dir: t.TempDir()}
		require.NoError(t, os.WriteFile(filepath.Join(uplinks.dir, "bridge-br0"), stored, 0o600))
		name, err := uplinks.get("bridge-br0")
		require.NoError(t, err)
		require.Equal(t, "up0", name)
	}
}
