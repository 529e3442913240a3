// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// For a MAC address or a node GUID, PrepareDevice rebinds the VF's driver. After a failure, the VF may have none.
func TestFailedRebindIsReleased(t *testing.T) {
	for _, config := range []types.DeviceConfig{{RDMA: true}, {MAC: "02:00:00:00:00:01"}} {
		f := newFixture(t)
		row, _ := f.newRow("pod", "a", 1)
		row.Config = config
		f.node.fail["setup a"] = errors.New("the driver did not accept the device")
		claim := f.lock()
		require.Error(t, claim.Prepare(t.Context(), Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
		claim.Unlock()
		require.Equal(t, []string{"setup a", "free a"}, f.node.takeCalls())
	}
}

// rdmaOnlyNode attaches a device that has no link.
type rdmaOnlyNode struct{ *fakeNode }

func (n rdmaOnlyNode) Attach(_ context.Context, _ string, dev types.Device, _ int, _ types.DeviceConfig) (*types.Attachment, error) {
	return &types.Attachment{}, n.enter("attach " + dev.IfName())
}

func TestRDMADeviceWithoutLinkMoves(t *testing.T) {
	f := newFixture(t)
	f.deps.Links = rdmaOnlyNode{f.node}
	row, _ := f.newRow("pod", "efa", -1)
	row.Config = types.DeviceConfig{RDMA: true}
	f.insert(row)
	require.NoError(t, f.Attach(t.Context(), newSandbox("pod", "s1")))
	require.NoError(t, f.Detach(t.Context(), newSandbox("pod", "s1")))
	require.Equal(t, []string{"attach efa", "detach efa"}, f.node.takeCalls())
}
