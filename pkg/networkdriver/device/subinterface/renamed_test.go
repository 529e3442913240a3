// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// renaming returns the commands that rename an interface on any kernel.
func renaming(from, to string) []string {
	return []string{"link set " + from + " down", "link set " + from + " name " + to, "link set " + to + " up"}
}

// requireUnpublished checks that no new pod gets the only parent. Its running pods would report the cause, if any.
func requireUnpublished(t *testing.T, s types.Snapshot, cause types.Cause) {
	t.Helper()
	require.Empty(t, s.Devices)
	require.Len(t, s.Skipped, 1)
	require.Equal(t, cause, s.Skipped[0].Cause, s.Skipped[0].Reason)
}

func TestRenamedParentLeavesPodsHealthy(t *testing.T) {
	for name, c := range map[string]struct {
		kind types.DeviceManagerType
		mode string
		vlan int
	}{"macvlan": {macvlan, "bridge", 0}, "ipvlan": {ipvlan, "L2", 0}, "VLAN": {macvlan, "bridge", 40}} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, c.kind)
			h.needs(c.kind.String())
			if c.vlan != 0 {
				h.needs("vlan")
			}
			ip := func(commands ...string) { testenv.IP(t, h.k.netns, commands...) }
			scan := func() types.Snapshot {
				m := h.manager(Parent{IfName: "nic0", Mode: c.mode, Links: 9})
				s, err := m.scan()
				require.NoError(t, err)
				require.NoError(t, m.sweep(t.Context()))
				return s
			}
			p := h.run("a", c.mode, network(c.vlan, 0))
			h.hasPods(p)

			ip(renaming("nic0", "lan")...)
			s := scan()
			requireUnpublished(t, s, "")
			require.Contains(t, s.Problems[0].Message,
				"nic0 no longer names the interface that has its pods, which keep running on lan")
			require.NoError(t, p.drift())
			require.Empty(t, p.health())

			if c.kind == macvlan {
				p.Attachment.Moved = true // into a namespace of the pod's own
				requireUnpublished(t, scan(), "")
				p.Attachment.Moved = false
			}

			ip("link add nic0 type veth") // Another NIC gets the name, and is down.
			requireUnpublished(t, scan(), "")
			ip("link delete nic0", "link set lan down")
			requireUnpublished(t, scan(), types.CauseLinkMissing)
			require.Contains(t, p.health()[0], "PFDown")

			ip("link set lan up")
			p.stop()
			require.ElementsMatch(t, []string{"lan", "switch"}, h.names())
			requireUnpublished(t, scan(), types.CauseLinkMissing)
		})
	}
}

func TestDefaultParentFollowsItsRenamedNIC(t *testing.T) {
	h := withBackup(t)
	p := h.runOnDefault(defaultParent, "0", network(0, 0))
	h.hasNodeAndPods("192.0.2.2", p)
	testenv.IP(t, h.k.netns, append(renaming("nic0", "lan"), "route add default dev lan metric 100")...)
	for range 2 {
		s, err := h.manager(defaultParent).scan()
		require.NoError(t, err)
		require.Empty(t, p.health())
		require.Empty(t, s.Problems)
		h.k.state.defaultNIC.Store(nil) // as after a restart
	}
	next := h.runOnDefault(defaultParent, "1", network(0, 0))
	require.Equal(t, p.link().Attrs().ParentIndex, next.link().Attrs().ParentIndex)
}

func TestRenamedBridgeKeepsItsPorts(t *testing.T) {
	for _, mode := range []string{"", modeCreate} {
		t.Run("mode="+mode, func(t *testing.T) {
			h := newBridgeHost(t, "")
			h.m.parents[0].Mode = mode
			p, peer := h.start(h.claim(1, "")), h.start(h.claim(2, ""))
			h.hasPods(p, peer)
			h.m.kernel = h.k

			h.ip(renaming("br0", "lan")...)
			require.NoError(t, h.drift(p), "the agent would take the interface out of the pod")
			require.Equal(t, "[]", h.health(p))
			requireUnpublished(t, h.scan(), "")
			require.Contains(t, h.scan().Problems[0].Message, "keep running on lan")

			h.ip("link set " + p.portName() + " down")
			require.NoError(t, h.repair(p))
			require.NotContains(t, h.names(), "br0")
			require.True(t, p.resolves(2))

			h.ip("link set lan down")
			require.Contains(t, h.health(p), "PFDown")
		})
	}
}
