// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// For a MAC address or a node GUID, Setup rebinds the VF's driver. After a failure, the VF may have none.
func TestFailedRebindIsReleased(t *testing.T) {
	for _, config := range []types.DeviceConfig{{RDMA: true}, {MAC: "02:00:00:00:00:01"}} {
		f := newFixture(t)
		row, _ := f.newRow("pod", "a", 1)
		row.Config = config
		f.node.fail["setup a"] = errors.New("the driver did not accept the device")
		claim := f.lock()
		require.Error(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
		claim.Unlock()
		require.Equal(t, []string{"setup a", "free a"}, f.node.takeCalls())
	}
}

// rdmaOnlyNode attaches a device that has no link.
type rdmaOnlyNode struct{ *fakeNode }

func (n rdmaOnlyNode) Attach(_ context.Context, _ string, dev types.Device, _ int, _ types.DeviceConfig, _ func()) (*types.Attachment, error) {
	return &types.Attachment{}, n.enter("attach " + dev.IfName())
}

func TestRDMADeviceWithoutLinkMoves(t *testing.T) {
	f := newFixture(t)
	f.deps.Links = rdmaOnlyNode{f.node}
	row, _ := f.newRow("pod", "efa", -1)
	row.Config = types.DeviceConfig{RDMA: true}
	f.insert(row)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.NoError(t, f.Detach(t.Context(), newSandbox("pod", "s1")))
	require.Equal(t, []string{"attach efa", "detach efa"}, f.node.takeCalls())
}

// heldFiles refuses a device from its nth check on.
type heldFiles struct {
	checks, refuseFrom int
	sandboxes          []string
}

func (h *heldFiles) Hold(_ *tables.DRAAllocation, sandbox string, _ types.Exposure) error {
	h.sandboxes = append(h.sandboxes, sandbox)
	return nil
}

func (h *heldFiles) Check(*tables.DRAAllocation) error {
	h.checks++
	if h.checks >= h.refuseFrom {
		return errors.New("held")
	}
	return nil
}

func TestRDMAFilesAreCheckedAroundTheSetup(t *testing.T) {
	for refuseFrom, want := range map[int][]string{1: nil, 2: {"setup a", "free a"}, 3: {"setup a", "apply claim"}} {
		f := newFixture(t)
		files := &heldFiles{refuseFrom: refuseFrom}
		f.deps.RDMAFiles = files
		row, _ := f.newRow("pod", "a", 1)
		claim := f.lock()
		err := claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}})
		claim.Unlock()
		require.Equal(t, refuseFrom < 3, err != nil, "%v", err)
		require.Equal(t, want, f.node.takeCalls())
		if err == nil {
			require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
			require.Contains(t, files.sandboxes, "s1")
		}
	}
}
