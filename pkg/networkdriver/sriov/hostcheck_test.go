// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPrepareRepeatsOnlyAStaleHostCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, cfg := newNode(t), withVLAN(5)
		_, d, _ := discovered(t, node, Params{})
		node.kernel.scans = 0
		found, err := d.Snapshot(t.Context(), cfg)
		require.NoError(t, err)
		prepared, err := found.Prepare(t.Context(), cfg)
		require.NoError(t, err)
		require.Equal(t, 1, node.kernel.scans)

		node.kernel.routes = []int{3}
		_, err = prepared.Prepare(t.Context(), cfg)
		require.ErrorContains(t, err, "part of the node's own network")
		time.Sleep(hostCheckTTL)
		_, err = found.Prepare(t.Context(), cfg)
		require.ErrorContains(t, err, "part of the node's own network")
	})
}
