// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
)

// BenchmarkClaim measures a VF's share of Prepare and Unprepare. It reads real files, but rtnetlink is a fake.
func BenchmarkClaim(b *testing.B) {
	node := newNode(b)
	devices, _ := node.scan(node.manager(Params{}))
	ctx := b.Context()
	cfg := withVLAN(5)
	node.kernel.scans = 0
	for b.Loop() {
		found, err := devicetest.From(devices[vf0].Remember(ctx, cfg))
		require.NoError(b, err)
		prepared, err := devicetest.From(found.Setup(ctx, cfg))
		require.NoError(b, err)
		require.NoError(b, prepared.Free(ctx, cfg))
	}
	b.ReportMetric(float64(node.kernel.scans)/float64(b.N), "host-scans/op")
}
