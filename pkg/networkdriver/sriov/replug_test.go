// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestReplugGivesANewIndex(t *testing.T) {
	k := rtnetlink{log: slog.New(slog.DiscardHandler), netns: testenv.NetNS(t), socketCache: &socketCache{}}
	testenv.IP(t, k.netns, "link add vf0 index 50 up mtu 1400 type veth peer name pf0", "address add 10.0.0.9/24 dev vf0")
	require.NoError(t, k.Replug(50))
	now := testenv.IP(t, k.netns, "address show dev vf0")
	require.Contains(t, now, "mtu 1400")
	require.NotRegexp(t, `^50:|,UP|inet`, now)
}
