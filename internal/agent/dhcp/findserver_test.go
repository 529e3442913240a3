// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dhcp

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/testenv"
)

func TestFindServerTakesNoLease(t *testing.T) {
	pod, peer := testenv.Segment(t)
	row, step := newRow(false), Step{NewClient(slog.New(slog.DiscardHandler), nil)}
	row.Attachment.NetNS = pod
	short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, step.FindServer(short, row), errNoAnswer)

	awaitLog := startDnsmasq(t, peer)
	require.NoError(t, step.FindServer(t.Context(), row))
	require.NotContains(t, awaitLog("DHCPOFFER", 1), "DHCPREQUEST")
}
