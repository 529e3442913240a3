// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
)

func TestPrepareRepeatsOnlyAStaleHostCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		cfg := withVLAN(5)
		_, d, _ := discovered(t, node, Params{})
		node.kernel.scans = 0
		found, err := devicetest.From(d.Remember(t.Context(), cfg))
		require.NoError(t, err)
		prepared, err := devicetest.From(found.Setup(t.Context(), cfg))
		require.NoError(t, err)
		require.Equal(t, 1, node.kernel.scans)

		node.kernel.routes = []int{3}
		_, err = prepared.Setup(t.Context(), cfg)
		require.ErrorContains(t, err, "part of the node's own network")
		time.Sleep(hostCheckTTL)
		_, err = found.Setup(t.Context(), cfg)
		require.ErrorContains(t, err, "part of the node's own network")
	})
}
