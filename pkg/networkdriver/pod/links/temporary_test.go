// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestOnlyAnEmptyTemporaryNamespaceServesItsNetworkAgain(t *testing.T) {
	testenv.Privileged(t)
	m := New(slog.New(slog.DiscardHandler), Config{})
	enter := func(network string, use func(netns string)) (id netnamespace.ID) {
		require.NoError(t, m.InTemporaryNetNS(network, func(netns string) error {
			ns, err := netnamespace.Open(netns)
			require.NoError(t, err)
			t.Cleanup(ns.Close) // The kernel must not give its ID to another one.
			id = ns.ID
			use(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.FD))
			return nil
		}))
		return id
	}
	nothing := func(string) {}

	first := enter("blue", nothing)
	require.Equal(t, first, enter("blue", func(string) {
		require.NotEqual(t, first, enter("blue", nothing), "two links must not share one")
	}))
	require.NotEqual(t, first, enter("red", nothing))

	for _, leftover := range []string{"link add name left type veth peer name right", "rule add from 192.0.2.1 table 7"} {
		used := enter("red", func(netns string) { testenv.IP(t, netns, leftover) })
		require.NotEqual(t, used, enter("red", nothing), "after %q", leftover)
	}
}
