// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var ref = tables.ClaimRef{Namespace: "default", Name: "claim", UID: "claim-of-pod"}

// lock locks the claim of pod "pod".
func (f *fixture) lock() *Claim {
	claim, err := f.Lock(f.tb.Context(), ref.UID)
	require.NoError(f.tb, err)
	return claim
}

func TestPrepareAndRelease(t *testing.T) {
	f := newFixture(t)
	row, a := f.newRow("pod", "a", 1)
	claim := f.lock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
	require.Equal(t, []*tables.DRAAllocation{row}, claim.Rows())
	require.Equal(t, []string{"setup a", "apply claim"}, f.node.takeCalls())
	claim.Unlock()

	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.at(a, pod.NetNS, "s1")
	f.node.takeCalls()
	require.NoError(t, f.release(t.Context(), "pod"))
	require.Equal(t, []string{"detach a", "free a"}, f.node.takeCalls())
	require.Empty(t, f.rows())
	require.Equal(t, []tables.ClaimRef{ref}, f.node.withdrawn)

	require.NoError(t, f.release(t.Context(), "pod"))
	require.Empty(t, f.node.takeCalls(), "a claim without rows costs nothing")
}

func TestSetupThatIsNotUndoneIsReleased(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	f.node.fail["setup a"] = device.NotUndone(errors.New("test"))
	claim := f.lock()
	defer claim.Unlock()
	require.Error(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}))
	require.Equal(t, []string{"setup a", "free a"}, f.node.takeCalls())
}

// A failed Setup may already have changed the device's driver. The device is therefore released like a prepared
// one, and the release is retried until it succeeds.
func TestSetupWithDriverFails(t *testing.T) {
	errTest := errors.New("test")
	for _, freed := range []bool{true, false} {
		f := newFixture(t)
		row, _ := f.newRow("pod", "a", 1)
		row.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
		f.node.fail["setup a"] = errTest
		if !freed {
			f.node.fail["free a"] = errors.New("in use")
		}
		claim := f.lock()
		require.ErrorIs(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}), errTest)
		claim.Unlock()
		require.Equal(t, []string{"setup a", "free a"}, f.node.takeCalls())
		if freed {
			require.Empty(t, f.rows())
			require.Empty(t, f.node.journaled, "the journal has no entry any more")
			continue
		}
		require.True(t, f.row("a").State.Releasing())
		require.Equal(t, map[string]bool{"a": false}, f.node.journaled)
		delete(f.node.fail, "free a")
		require.Zero(t, f.retryReleases(t.Context(), none))
		require.Empty(t, f.rows())
	}
}

// Releasing a device clears its attach error. The device's error is shown to the next claim's pod, which may belong to
// another tenant.
func TestReleaseForgetsWhyAttachFailed(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	f.insert(f.row("a").With(func(r *tables.DRAAllocation) { r.Error = "add address 192.0.2.1/24: file exists" }))

	release := f.node.hold("free a")
	done := make(chan error)
	go func() { done <- f.release(context.Background(), "pod") }()
	require.Eventually(t, f.node.seen("free a"), waitFor, tick)
	row := f.row("a")
	release()
	require.NoError(t, <-done)
	require.Equal(t, "Releasing", row.Summary(), row.Error)
}

// The attach error is also cleared if a late restore finds that no claim holds the device.
func TestRestoreForgetsWhyAttachFailed(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	failed := f.row("a").With(func(r *tables.DRAAllocation) { r.Error = "add address 192.0.2.1/24: file exists" })
	f.insert(failed)
	left := failed.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease); r.Error = "" })
	claim := f.lock()
	defer claim.Unlock()

	require.NoError(t, claim.Restore(failed))
	require.Equal(t, failed.Error, f.row("a").Error, "of a device that its pod keeps")
	require.NoError(t, claim.Restore(left))
	require.Equal(t, "Releasing", f.row("a").Summary(), f.row("a").Error)

	f.insert(left.With(func(r *tables.DRAAllocation) { r.Error = "free device a: busy" }))
	require.NoError(t, claim.Restore(left))
	require.Equal(t, "free device a: busy", f.row("a").Error, "the release error is kept")
}

// A device that is being released is never attached again, neither for a new container nor when the runtime reconnects.
// It would be in the pod without its VLAN, and nothing would detach it.
func TestNoAttachWhileReleasing(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()

	release := f.node.hold("free a")
	done := make(chan error)
	go func() { done <- f.release(context.Background(), "pod") }()
	require.Eventually(t, f.node.seen("free a"), waitFor, tick)
	require.Equal(t, "Releasing", f.row("a").Summary())
	f.at(a, "", "")
	require.False(t, f.InPlace("pod", "s1"))
	synchronized := make(chan struct{})
	go func() {
		defer close(synchronized)
		f.SynchronizeFor(context.Background(), []types.Sandbox{pod}, func() {})
	}()
	attached := make(chan error)
	go func() { attached <- f.AttachFor(context.Background(), pod, Caller{}) }()
	select {
	case <-synchronized:
		t.Fatal("does not wait")
	case <-attached:
		t.Fatal("does not wait")
	case <-waited(20):
	}
	release()
	require.NoError(t, <-done)
	<-synchronized
	require.NoError(t, <-attached, "a pod that has no devices any more")
	require.Equal(t, []string{"detach a", "free a"}, f.node.takeCalls())
	require.Empty(t, f.rows())
	_, there := f.node.where(a.ID)
	require.False(t, there)
}

// The device also stays out between a failed release and its retry, when the claim is not locked.
func TestNoAttachAfterAFailedRelease(t *testing.T) {
	for _, step := range []string{"free a", "detach a"} {
		t.Run(step, func(t *testing.T) {
			f := newFixture(t)
			a := f.prepare("pod", "a", 1)
			b := f.prepare("pod", "b", 2)
			pod := newSandbox("pod", "s1")
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			f.node.fail[step] = errors.New("busy")
			require.ErrorContains(t, f.release(t.Context(), "pod"), "busy")
			require.Len(t, f.rows(), 1, "the claim's other device is freed")
			_, there := f.node.where(b.ID)
			require.False(t, there)
			row := f.row("a")
			require.True(t, row.State.Releasing())
			require.Equal(t, "Failed", row.Summary())
			require.Equal(t, step == "detach a", row.Attachment != nil, "the row says where the link is")
			require.False(t, f.InPlace("pod", "s1"))
			f.node.takeCalls()

			next := newSandbox("pod", "s2")
			f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
			f.SynchronizeFor(t.Context(), []types.Sandbox{next}, func() {})
			require.EqualError(t, f.AttachFor(t.Context(), next, Caller{}),
				"device a (claim default/claim, request net): the claim is being unprepared, its devices stay out of the pod")
			require.NotContains(t, f.node.takeCalls(), "attach a")

			clear(f.node.fail)
			require.NoError(t, f.Detach(t.Context(), pod))
			f.at(a, "", "")
			require.NoError(t, f.release(t.Context(), "pod"))
			require.Empty(t, f.rows())
		})
	}
}

// A terminating pod gets no late attach, not even for another claim.
func TestNoLateAttachToAPodThatEnds(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	row, b := f.newRow("pod", "b", 2)
	f.insert(row.With(func(r *tables.DRAAllocation) { r.ClaimUID = "another" }))
	f.node.fail["detach a"] = errors.New("busy")
	require.Error(t, f.release(t.Context(), "pod"))
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	f.at(a, pod.NetNS, "s1")
	f.at(b, "", "")
}

// Preparing the claim again for the same pod cancels the release.
func TestPrepareEndsARelease(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.fail["detach a"] = errors.New("busy")
	require.Error(t, f.release(t.Context(), "pod"))
	claim := f.lock()
	require.NoError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, Keep: claim.Rows()}))
	require.False(t, f.row("a").State.Releasing())
	claim.Unlock()
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.True(t, f.InPlace("pod", "s1"))
}

// A pod's events wait for a Prepare of its claim, and Unprepare waits for an attach.
func TestCallsForOneClaimAreSerialized(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	claim := f.lock()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorContains(t, f.AttachFor(ended, newSandbox("pod", "s1"), Caller{}), "still running")
	claim.Unlock()

	release := f.node.hold("attach a")
	done := make(chan error)
	go func() { done <- f.AttachFor(context.Background(), newSandbox("pod", "s1"), Caller{}) }()
	require.Eventually(t, f.node.seen("attach a"), waitFor, tick)
	_, err := f.Lock(ended, ref.UID)
	require.EqualError(t, err, "wait for an earlier call for the same claim: context canceled")
	release()
	require.NoError(t, <-done)
	require.NoError(t, f.release(t.Context(), "pod"))
	_, there := f.node.where(a.ID)
	require.False(t, there)
}

// A failed Prepare rolls everything back. A device whose rollback fails stays with the claim, to be released and never
// attached.
func TestPrepareRollsBack(t *testing.T) {
	f := newFixture(t)
	x, _ := f.newRow("pod", "a", 1)
	y, _ := f.newRow("pod", "b", 2)
	plan := tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{x, y}}
	claim := f.lock()
	f.node.fail["setup b"] = errors.New("no")
	require.EqualError(t, claim.Prepare(t.Context(), plan), `request "net": set up device b: no`)
	require.Equal(t, []string{"setup a", "setup b", "free a"}, f.node.takeCalls())
	require.Empty(t, f.rows())
	require.Empty(t, f.node.withdrawn)

	delete(f.node.fail, "setup b")
	f.node.fail["apply claim"] = errors.New("no API server")
	f.node.fail["free a"] = errors.New("stuck")
	require.EqualError(t, claim.Prepare(t.Context(), plan), `record the devices in the claim's status: no API server; releasing device a failed too: stuck`)
	require.Equal(t, []string{"setup a", "setup b", "apply claim", "free b", "free a"}, f.node.takeCalls())
	require.Equal(t, []tables.ClaimRef{ref}, f.node.withdrawn)
	require.Len(t, f.rows(), 1)
	require.Equal(t, "reason Failed: roll back a failed prepare: stuck", f.row("a").Error)
	claim.Unlock()
	require.ErrorContains(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), "being unprepared")

	clear(f.node.fail)
	require.NoError(t, f.release(t.Context(), "pod"))
	require.Empty(t, f.rows())
}

// A device whose driver rebind fails is not released and goes to no other claim. A device that no pod received needs no
// rebind.
func TestRebindFails(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "a", 1)
	plan := tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}
	f.node.fail["renew a"], f.node.fail["apply claim"] = errors.New("stuck"), errors.New("no API server")
	claim := f.lock()
	require.Error(t, claim.Prepare(t.Context(), plan))
	require.Empty(t, f.rows())
	delete(f.node.fail, "apply claim")
	require.NoError(t, claim.Prepare(t.Context(), plan))
	claim.Unlock()
	f.node.takeCalls()

	require.ErrorContains(t, f.release(t.Context(), "pod"), "stuck")
	require.NotContains(t, f.node.takeCalls(), "free a")
	require.Equal(t, 7, f.row("a").IndexBeforeRebind)
	require.True(t, f.row("a").State.Releasing())
	clear(f.node.fail)
	require.Zero(t, f.retryReleases(t.Context(), none))
	require.Empty(t, f.rows())
}

// Prepare never takes a device that another claim holds.
func TestPrepareOfDeviceHeldByAnotherClaim(t *testing.T) {
	f := newFixture(t)
	f.prepare("other", "a", 1)
	row, _ := f.newRow("pod", "a", 1)
	claim := f.lock()
	defer claim.Unlock()
	require.EqualError(t, claim.Prepare(t.Context(), tables.Plan{Claim: ref, SetUp: []*tables.DRAAllocation{row}}),
		"device a is still held by claim default/claim (uid claim-of-other) of pod default/other (uid other)")
	require.Len(t, f.rows(), 1)
	require.Equal(t, kubetypes.UID("other"), f.row("a").PodUID)
	require.Equal(t, []tables.ClaimRef{ref}, f.node.withdrawn)
}

// If a bug gives one device to two claims, releasing the first leaves the device to the second.
func TestReleaseOfDeviceHeldByAnotherClaim(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	f.insert(f.row("a").With(func(r *tables.DRAAllocation) {
		r.Pool = "pool2"
		r.PodUID = "other"
		r.ClaimUID = "claim-of-other"
	}))
	require.NoError(t, f.release(t.Context(), "pod"))
	require.Empty(t, f.node.takeCalls())
	require.NoError(t, f.release(t.Context(), "other"))
	require.Equal(t, []string{"detach a", "free a"}, f.node.takeCalls())
	require.Empty(t, f.rows())
	require.Equal(t, []string{"left of claim-of-pod", "a of claim-of-pod", "left of claim-of-other", "a of claim-of-other"}, f.node.returned,
		"the addresses are each claim's own")
	require.NoError(t, f.release(t.Context(), "gone"))
	require.Equal(t, "left of claim-of-gone", f.node.returned[4], "a claim of which nothing is known")
}
