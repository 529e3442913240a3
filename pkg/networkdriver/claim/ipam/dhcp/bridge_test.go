// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// behindSpanningTree returns a pod on a bridge with spanning tree, and the namespace of the bridge, which is named lan.
// The forward delay is in hundredths of a second.
func behindSpanningTree(t *testing.T, forwardDelay string) (row *tables.DRAAllocation, node string) {
	row = newRow(false)
	row.Attachment.NetNS, node = testenv.Segment(t)
	testenv.IP(t, node, "link set lan down", "link set lan name port",
		"link add name lan up type bridge forward_delay "+forwardDelay+" stp_state 1", "link set port up master lan")
	return row, node
}

func TestLeaseBehindSpanningTree(t *testing.T) {
	step := Step{NewClient(slog.New(slog.DiscardHandler), nil)}
	t.Run("after the forward delay", func(t *testing.T) {
		t.Parallel()
		row, node := behindSpanningTree(t, "200")
		startDnsmasq(t, node)
		_, err := acquire(t.Context(), step, row)
		require.NoError(t, err)
	})
	t.Run("the server is not blamed", func(t *testing.T) {
		t.Parallel()
		row, _ := behindSpanningTree(t, "3000")
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := acquire(ctx, step, row)
		require.ErrorIs(t, err, packet.ErrSpanningTree)
		require.ErrorIs(t, step.AwaitCarrier(ctx, row.Attachment), packet.ErrSpanningTree, "Prepare must not wait")
	})
}
