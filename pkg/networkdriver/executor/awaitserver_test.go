// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const findServer = "find a server in /temporary"

func (f *fixture) awaitServers(t *testing.T, sandboxes ...types.Sandbox) error {
	return f.Executor.AwaitServers(t.Context(), "claim-of-pod", func(kubetypes.UID) ([]types.Sandbox, error) { return sandboxes, nil })
}

func TestPodWaitsForServerWithoutSandbox(t *testing.T) {
	f := newLeaseFixture(t)
	f.node.fail[findServer] = errors.New("no DHCP server answered")
	require.ErrorContains(t, f.awaitServers(t), "no DHCP server answered")
	f.at(f.row("a").PreparedDevice, "", "")
	require.Contains(t, f.row("a").Error, "no DHCP server answered")
	require.True(t, f.row("a").PodFault, "a missing server must not mark the node Degraded")

	clear(f.node.fail)
	require.NoError(t, f.awaitServers(t))
	f.at(f.row("a").PreparedDevice, "", "")
	require.Empty(t, f.row("a").Error)
	require.False(t, f.row("a").Held)
	require.Empty(t, f.node.gates)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.NotNil(t, f.row("a").Config.Lease())
}

func TestDevicesThatAskNoServerBeforeSandbox(t *testing.T) {
	pod := newSandbox("pod", "s1")
	edit := func(change func(*tables.DRAAllocation)) func(*fixture) []types.Sandbox {
		return func(f *fixture) []types.Sandbox { f.insert(f.row("a").With(change)); return nil }
	}
	for name, arrange := range map[string]func(*fixture) []types.Sandbox{
		"no DHCP":        edit(func(r *tables.DRAAllocation) { r.Config.Joined = &types.Network{} }),
		"a physical NIC": edit(func(r *tables.DRAAllocation) { r.Manager = netdev.Type }),
		"a bond":         edit(func(r *tables.DRAAllocation) { r.Config.Bond = &types.Bond{} }),
		"a sandbox":      func(*fixture) []types.Sandbox { return []types.Sandbox{pod} },
		"in a pod": func(f *fixture) []types.Sandbox {
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			return nil
		},
	} {
		f := newLeaseFixture(t)
		sandboxes := arrange(f)
		f.node.takeCalls()
		require.NoError(t, f.awaitServers(t, sandboxes...), name)
		require.Empty(t, f.node.takeCalls(), name)
	}

	f := newLeaseFixture(t)
	f.node.gone[pod.NetNS] = true
	require.NoError(t, f.awaitServers(t, pod))
	require.Contains(t, f.node.takeCalls(), findServer, "the runtime also lists the sandboxes from before a reboot")
}

func TestFailedMovesAroundServerSearch(t *testing.T) {
	f := newLeaseFixture(t)
	f.node.fail["attach a"] = errors.New("injected")
	require.NoError(t, f.awaitServers(t), "the attach reports that")

	f.node.fail = map[string]error{"detach a": errors.New("injected")}
	require.ErrorContains(t, f.awaitServers(t), "injected")
	require.Nil(t, f.row("a").Attachment, "the path of a temporary namespace is reused")
	require.False(t, f.row("a").Returned)
}
