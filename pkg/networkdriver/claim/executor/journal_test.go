// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func (w *fakeNode) Remember(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	return dev, nil
}

// Save records for each device whether its entry is committed.
func (w *fakeNode) Save(row *tables.DRAAllocation, committed bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.fail["note "+row.DeviceName]; err != nil {
		return err
	}
	w.journaled[row.DeviceName] = committed
	w.notedIndex = row.PreparedDevice.Link().Index
	return nil
}

func (w *fakeNode) MarkNeedsReprepare(claim tables.ClaimRef) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.marked = append(w.marked, claim.UID)
	return nil
}

func (w *fakeNode) ClearNeedsReprepare(claim kubetypes.UID) error {
	return errors.New("the executor must not call this directly")
}
func (w *fakeNode) ClaimsToReprepare() (marked []tables.ClaimRef) {
	for _, uid := range w.marked {
		marked = append(marked, tables.ClaimRef{UID: uid})
	}
	return marked
}

func (w *fakeNode) Remove(row *tables.DRAAllocation) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.fail["forget "+row.DeviceName]; err != nil {
		return err
	}
	delete(w.journaled, row.DeviceName)
	return nil
}

// A device is not set up when the journal cannot be written, and a full disk does not prevent its release.
func TestJournalCannotBeWritten(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	f.node.fail["note a"] = errors.New("no space left on device")
	claim := f.lock()
	require.ErrorContains(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}), "no space left")
	require.Empty(t, f.node.takeCalls())
	require.Empty(t, f.rows())

	delete(f.node.fail, "note a")
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
	require.Equal(t, map[string]bool{"a": true}, f.node.journaled)
	f.node.fail["note a"] = errors.New("no space left on device")
	f.node.takeCalls()
	require.NoError(t, claim.Release(t.Context()))
	require.Equal(t, []string{"detach a", "free a"}, f.node.takeCalls())
	require.Empty(t, f.node.journaled)
}

// If setting a device up again changes its state, the journal is updated before the table.
func TestDeviceSetUpAgainWithoutJournal(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	f.node.end(a.ID)
	f.node.fail["note a"] = errors.New("no space left on device")
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "no space left")
	require.Equal(t, a, f.row("a").PreparedDevice)

	delete(f.node.fail, "note a")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.NotEqual(t, a, f.row("a").PreparedDevice)
	require.Equal(t, f.row("a").PreparedDevice.Link().Index, f.node.notedIndex)
}

// A device whose release failed and that is prepared again in place must stay prepared.
func TestKeptDeviceIsCommitted(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	f.node.fail["detach a"] = errors.New("busy")
	require.Error(t, f.release(t.Context(), "pod"))
	require.Equal(t, map[string]bool{"a": false}, f.node.journaled)
	claim := f.lock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, Keep: claim.Rows()}))
	require.False(t, f.row("a").State.Releasing())
	require.Equal(t, map[string]bool{"a": true}, f.node.journaled)
}

// A released device stays in the table while its journal entry cannot be removed. Otherwise another claim could get the
// device and inherit the old entry.
func TestEntryThatStays(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	f.node.fail["forget a"] = errors.New("read-only file system")
	require.ErrorContains(t, f.release(t.Context(), "pod"), "read-only")
	require.True(t, f.row("a").State.Releasing())
	delete(f.node.fail, "forget a")
	require.Zero(t, f.retryReleases(t.Context(), none))
	require.Empty(t, f.rows())
}

// If Setup fails and the journal entry cannot be removed, the release is retried. Otherwise the entry and its
// addresses would stay until the agent restarts.
func TestEntryOfWhatWasNotSetUpStays(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	f.node.fail["setup a"], f.node.fail["forget a"] = errors.New("busy"), errors.New("read-only file system")
	claim := f.lock()
	require.ErrorContains(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}), "read-only")
	claim.Unlock()
	require.True(t, f.row("a").State.Releasing())
	delete(f.node.fail, "forget a")
	require.Zero(t, f.retryReleases(t.Context(), none))
	require.Empty(t, f.rows())
	require.Empty(t, f.node.journaled)
}

// The executor releases the leftovers of a previous run without a request, and retries on failure.
func TestReleaseLeftovers(t *testing.T) {
	f := newFixture(t)
	row, a := f.newRow("pod", "a", 1)
	f.node.put(a.ID, "/run/netns/s1")
	kept, _ := f.newRow("other", "b", 2)
	require.NoError(t, f.Restore([]*tables.DRAAllocation{row.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) }), kept}))
	var running []types.Sandbox
	unknown := errors.New("not connected")
	of := func(pod kubetypes.UID) ([]types.Sandbox, error) { return sandboxesOf(running...)(pod), unknown }
	require.Equal(t, 1, f.retryReleases(t.Context(), of), "a container may be about to start where it is")
	unknown = nil
	running = []types.Sandbox{{ID: "s1", PodUID: row.PodUID, NetNS: "/run/netns/s1"}}
	require.Equal(t, 1, f.retryReleases(t.Context(), of))
	f.node.fail["where a"] = errors.New("cannot be looked at")
	require.Equal(t, 1, f.retryReleases(t.Context(), of), "where it is has to be known")
	delete(f.node.fail, "where a")
	require.Equal(t, "/run/netns/s1", f.node.place[a.ID])
	running = nil
	f.node.fail["free a"] = errors.New("busy")
	require.Equal(t, 1, f.retryReleases(t.Context(), of))
	require.Equal(t, "Failed", f.row("a").Summary())
	delete(f.node.fail, "free a")
	unknown = errors.New("not connected") // on the host, so in no sandbox

	require.Zero(t, f.retryReleases(t.Context(), of))
	require.Len(t, f.rows(), 1)
	require.Equal(t, "Prepared", f.row("b").Summary())
	require.Equal(t, []tables.ClaimRef{ref}, f.node.withdrawn)
	require.Equal(t, []kubetypes.UID{ref.UID, ref.UID}, f.node.marked, "kubelet may not ask again")
}

// A device with a userspace driver is in no network namespace. It is not released while its pod has a running sandbox,
// or while that is unknown.
func TestLinklessStaysInItsSandbox(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	require.NoError(t, f.Restore([]*tables.DRAAllocation{row.With(func(r *tables.DRAAllocation) {
		r.PreparedDevice = fakeDevice{Name: "a"}
		r.Advance(tables.BeginRelease)
	})}))
	unknown := func(kubetypes.UID) ([]types.Sandbox, error) { return nil, errors.New("not connected") }
	require.Equal(t, 1, f.retryReleases(t.Context(), unknown))
	running := []types.Sandbox{{ID: "s1", PodUID: row.PodUID, NetNS: "/run/netns/s1"}}
	known := func(kubetypes.UID) ([]types.Sandbox, error) { return running, nil }
	require.Equal(t, 1, f.retryReleases(t.Context(), known))
	require.NotContains(t, f.node.takeCalls(), "free a")
	running = nil
	require.Zero(t, f.retryReleases(t.Context(), known))
	require.Empty(t, f.rows())
}

var errKilled = errors.New("the agent was killed")

// If two claims hold one device, releasing one leaves the device and its journal entry to the other.
func TestEntryGoesToTheOtherClaim(t *testing.T) {
	node := &crashNode{vlan: map[string]int{"a": 1001}, place: map[string]string{}, dir: t.TempDir()}
	exec := node.start(t)
	mine := &tables.DRAAllocation{
		DeviceName: "a", Manager: types.DeviceManagerTypeSRIOV, PreparedDevice: newVF("a", new(0)), Pool: "pool", PodUID: "pod",
		ClaimUID: ref.UID, ClaimNamespace: ref.Namespace, ClaimName: ref.Name, PodName: "pod", Request: "net",
	}
	other := mine.With(func(r *tables.DRAAllocation) {
		r.Pool = "pool2"
		r.ClaimUID = "other"
	})
	require.NoError(t, exec.update(put(mine), put(other)))
	require.NoError(t, exec.deps.Journal.Save(mine, true))
	claim, err := exec.Lock(t.Context(), ref.UID)
	require.NoError(t, err)
	defer claim.Unlock()
	require.NoError(t, claim.Release(t.Context()))
	entries := exec.deps.Journal.(agentRun).Entries()
	require.Len(t, entries, 1)
	require.Equal(t, other.ClaimUID, entries[0].ClaimUID)
	require.Equal(t, 1001, node.vlan["a"])
}

// A repeated Prepare that fails leaves the device prepared, so its journal entry must stay committed. Otherwise the next
// agent would release the device while a pod uses it.
func TestFailedSecondPrepareKeepsEntryCommitted(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	plan := tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}
	claim := f.lock()
	defer claim.Unlock()
	require.NoError(t, claim.Prepare(t.Context(), plan))

	f.node.fail["setup a"] = errors.New("the PF is busy")
	require.Error(t, claim.Prepare(t.Context(), plan))
	require.False(t, f.row("a").State.Releasing())
	require.Equal(t, map[string]bool{"a": true}, f.node.journaled)
}
