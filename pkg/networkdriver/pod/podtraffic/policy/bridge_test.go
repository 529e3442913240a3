// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A bond without its first member is found through another one, which can vanish too.
func TestBondWithoutMembers(t *testing.T) {
	pod := testenv.NetNS(t)
	e := &Enforcer{Firewall: firewall.Kernel{}}
	// Any master will do, and not every kernel has bonds.
	testenv.IP(t, pod, "link add name bond index 20 type bridge", "link add name member index 21 master bond type veth")
	cover := func() (bridgeState, error) {
		return e.coverBridge(input{netns: pod, link: link{memberIndex: 21}}, firewall.Table{}, bridgeState{},
			func(_, _ firewall.Table) error { return nil })
	}
	state, err := cover()
	require.NoError(t, errors.Join(err, state.cause))
	require.Equal(t, 20, state.table.Index)
	for _, name := range []string{"bond", "member"} {
		testenv.IP(t, pod, "link delete dev "+name)
		state, err = cover()
		require.NoError(t, err)
		require.ErrorIs(t, state.cause, errNoBond)
		_, retry := e.scanBridge(memory{input: input{netns: pod}, bridge: state})
		require.True(t, retry)
	}
}
