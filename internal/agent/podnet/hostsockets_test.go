// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadsOfOneScanShareASocket(t *testing.T) {
	f := setupLosses(t, routedConfig(false))
	sockets := hostSockets{mover: f.Mover}
	isOpen := func(pod podReader) bool {
		_, err := pod.link(f.attached.IfIndex)
		return err == nil
	}
	read := func(meanwhile func()) (used podReader) {
		sockets.readPod(f.pod.path, func(pod podReader) {
			meanwhile()
			require.True(t, isOpen(pod))
			used = pod
		})
		require.NotNil(t, used.strict)
		return used
	}

	var first, overlapping podReader
	surplus := read(func() { first = read(func() {}) })
	require.False(t, isOpen(surplus), "only the first socket to return is kept")

	late := read(func() {
		overlapping = read(func() {})
		sockets.close()
	})
	require.Same(t, first.strict, late.strict)
	require.NotSame(t, late.strict, overlapping.strict)
	require.False(t, isOpen(late))
	require.False(t, isOpen(overlapping))
}
