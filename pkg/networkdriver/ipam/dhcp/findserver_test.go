// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dhcp

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/podnet"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The interface asks from a temporary namespace, as it does before its pod has a sandbox.
func TestFindServerTakesNoLease(t *testing.T) {
	node, peer := testenv.Segment(t)
	log := slog.New(slog.DiscardHandler)
	row, step := newRow(false), Step{NewClient(log, nil)}
	require.NoError(t, podnet.New(log, podnet.Config{}).InTemporaryNetNS(func(netns string) error {
		row.Attachment.NetNS = netns
		forOthers := strings.Replace(netns, "self", strconv.Itoa(os.Getpid()), 1)
		testenv.IP(t, node, "link add link net1 name sub netns "+forOthers+" type macvlan")
		testenv.IP(t, forOthers, "link set sub name net1 up")
		short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, step.FindServer(short, row), errNoAnswer)

		awaitLog := startDnsmasq(t, peer)
		require.NoError(t, step.FindServer(t.Context(), row))
		require.NotContains(t, awaitLog("DHCPOFFER", 1), "DHCPREQUEST")
		return nil
	}))
}
