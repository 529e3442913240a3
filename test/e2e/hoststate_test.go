// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"maps"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// hostState is the part of a node's network state that a test must leave unchanged.
type (
	hostState = nodestate.Network
	hostVF    = nodestate.VF
)

// hostState reads the node's links and the PF's table of VFs.
func (e *T) hostState(n *lab.Node) hostState {
	e.Helper()
	state, err := nodestate.ReadNetwork(e.ctx, n)
	require.NoError(e, err)
	return state
}

// requireRestored waits until the node matches its earlier state: the same links with the same names, addresses, MTU
// and state, the same VF settings on the PF, and no additional link.
func (e *T) requireRestored(n *lab.Node, before hostState) {
	e.Helper()
	e.eventually("host state of "+n.Name(), func() string { return e.difference(n, before) })
}

// difference returns how the node differs from an earlier state, or an empty string.
func (e *T) difference(n *lab.Node, before hostState) string {
	now := e.hostState(n)
	if len(before.VFs) == 0 {
		before = withUnusedVFs(before, now)
	}
	return cmp.Diff(before, now)
}

// withUnusedVFs adds the VFs in now to a state that has no VFs, each with igb's default settings. The driver never
// removes the VFs that it created, so they must look unused. Only the values that the kernel chooses freely are copied
// from now.
func withUnusedVFs(before, now hostState) hostState {
	want := hostState{Links: maps.Clone(before.Links)}
	for _, vf := range now.VFs {
		name := fmt.Sprintf("%sv%d", vf.PF, vf.VF)
		want.VFs = append(want.VFs, hostVF{PF: vf.PF, VF: vf.VF, MAC: vf.MAC, SpoofCheck: true, LinkState: "auto"})
		want.Links[name] = nodestate.Link{
			MAC: vf.MAC, Parent: now.Links[name].Parent, MTU: 1500, Group: "default", TxQLen: 1000,
			Flags: []string{"BROADCAST", "MULTICAST"},
		}
	}
	return want
}
