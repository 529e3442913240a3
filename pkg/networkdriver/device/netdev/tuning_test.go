// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

func TestNICIsReleasedWithoutItsTuning(t *testing.T) {
	n := newNode(t)
	n.nic.PolicyRouted = true
	leftovers := &tuning.Leftovers{}
	n.node.Leftovers = leftovers
	for reports, cfg := range []types.DeviceConfig{{KeepsSettings: true}, {}} {
		prepared, err := n.nic.Setup(t.Context(), cfg)
		require.NoError(t, err)
		prepared.(*NIC).Original.Own.Settings[nic.Channels] = []uint32{4096, 4096, 0, 0} // The veth refuses so many.
		require.NoError(t, prepared.Free(t.Context(), cfg))
		problems, _ := leftovers.Problems()
		require.Len(t, problems, reports)
	}
	problems, _ := leftovers.Problems()
	require.Contains(t, problems[0].Message, `restore the channels of link "rail0": invalid argument`)
}
