// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Update must be called before the gate opens.
func (w *fakeNode) Update(rows []*tables.DRAAllocation) error {
	claim := rows[0].ClaimUID
	w.write().Abort()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.fail["describe "+string(claim)]; err != nil {
		return err
	}
	var sandboxes []string
	for _, row := range rows {
		if a := row.Attachment; a != nil {
			sandboxes = append(sandboxes, row.DeviceName+" in "+a.SandboxID)
		}
	}
	w.described[claim] = strings.Join(sandboxes, ", ")
	return nil
}

func (w *fakeNode) RemoveMetadata(claim tables.ClaimRef) { delete(w.described, claim.UID) }

func (w *fakeNode) RestoreSpecs() { w.keeps = true }

func (w *fakeNode) RemoveOtherMetadata(claims []tables.ClaimRef) {
	w.write().Abort()
	maps.DeleteFunc(w.described, func(uid kubetypes.UID, _ string) bool {
		return !slices.Contains(w.claims(), uid) && !slices.ContainsFunc(claims, func(c tables.ClaimRef) bool { return c.UID == uid })
	})
}

// After a restart, the metadata of claims without devices is removed, unless kubelet may still start containers that
// need it.
func TestMetadataAfterRestart(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("p", "d1", 1)
	f.node.described = map[kubetypes.UID]string{"claim-of-p": "d1 in s1", "pending": "", "left": "d2 in s2"}
	f.node.marked = []kubetypes.UID{"pending"}
	require.NoError(t, f.Restore([]*tables.DRAAllocation{row}))
	require.True(t, f.node.keeps, "what is missing is made again, also without the API server")
	require.Contains(t, f.node.described, kubetypes.UID("left"), "rows alone do not tell which claims are gone")
	f.RemoveOtherMetadata(nil)
	require.Equal(t, map[kubetypes.UID]string{"claim-of-p": "d1 in s1", "pending": ""}, f.node.described)
}

// The metadata of all of a claim's devices is written before any container can start. That also holds if only one
// device was moved, and if the agent exited in between.
func TestMetadataIsWrittenFirst(t *testing.T) {
	f := newFixture(t)
	f.prepare("p", "d1", 1)
	second := f.prepare("p", "d2", 2)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("p", "s1"), Caller{}))
	require.Equal(t, "d1 in s1, d2 in s1", f.node.described["claim-of-p"])

	// The second device leaves the pod and is attached again.
	f.node.put(second.ID, "")
	f.insert(f.row("d2").With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("p", "s1"), Caller{}))
	require.Equal(t, "d1 in s1, d2 in s1", f.node.described["claim-of-p"])

	// The agent's next run finds the devices in the pod.
	f.node.described = map[kubetypes.UID]string{}
	for _, name := range []string{"d1", "d2"} {
		f.insert(f.row(name).With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	}
	f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("p", "s1")}, func() {})
	require.Equal(t, "d1 in s1, d2 in s1", f.node.described["claim-of-p"])

	// The metadata that was written for kubelet's Prepare has no attachments.
	f.node.described = map[kubetypes.UID]string{}
	require.NoError(t, f.Redescribe(t.Context(), "claim-of-p"))
	require.Equal(t, "d1 in s1, d2 in s1", f.node.described["claim-of-p"])
}

// If the metadata cannot be updated, containers are blocked so that they read nothing stale, and the write is retried.
func TestMetadataWriteFails(t *testing.T) {
	f := newFixture(t)
	dev := f.prepare("p", "d1", 1)
	f.node.fail["describe claim-of-p"] = errors.New("no space left on device")
	require.ErrorContains(t, f.AttachFor(t.Context(), newSandbox("p", "s1"), Caller{}), "no space left")
	f.at(dev, "", "")
	require.Empty(t, f.gate("p"))

	delete(f.node.fail, "describe claim-of-p")
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("p", "s1"), Caller{}))
	require.Equal(t, "s1 net", f.gate("p"))

	f.node.fail["describe claim-of-p"] = errors.New("no space left on device")
	f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("p", "s1")}, func() {})
	require.Empty(t, f.gate("p"), "a container would read of an earlier sandbox")
	require.Contains(t, f.row("d1").Error, "no space left")
	sandboxes := func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{newSandbox("p", "s1")} }
	f.scanAndRepair(context.Background(), sandboxes)
	require.Empty(t, f.gate("p"))
	delete(f.node.fail, "describe claim-of-p")
	f.scanAndRepair(context.Background(), sandboxes)
	require.Equal(t, "s1 net", f.gate("p"))
	require.Empty(t, f.row("d1").Error)
}
