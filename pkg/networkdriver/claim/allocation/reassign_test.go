// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// reassigning is a node whose claims are reconciled only when a test calls wait.
type reassigning struct {
	*fixture
	api   *claimtest.API
	clock time.Time
}

func newReassigning(t testing.TB, devices ...string) *reassigning {
	h := &reassigning{fixture: newFixture(t, devices...), api: claimtest.NewAPI(), clock: time.Unix(1000, 0)}
	h.Claims = h.api
	h.Enable(StepReassign, StepForget)
	h.Now = func() time.Time { return h.clock }
	return h
}

// set stores the claim in the fake API server.
func (h *reassigning) set(claim *resourceapi.ResourceClaim) {
	h.api.Mu.Lock()
	defer h.api.Mu.Unlock()
	h.api.Claims[claim.Namespace+"/"+claim.Name] = claim
}

// wait advances time by the given seconds and reconciles the claims.
func (h *reassigning) wait(seconds int) {
	for range seconds {
		for _, key := range h.keys() {
			h.reconcile(h.T.Context(), key)
		}
		h.clock = h.clock.Add(time.Second)
	}
}

// prepareAndRun prepares the claim for a pod and starts its sandbox.
func (h *reassigning) prepareAndRun(claim *resourceapi.ResourceClaim, pod, sandbox string) types.Sandbox {
	h.T.Helper()
	h.set(claim)
	_, err := h.Prepare(h.T.Context(), claim)
	require.NoError(h.T, err)
	s := h.Host.StartSandbox(pod, sandbox)
	require.NoError(h.T, h.Executor.AttachFor(h.T.Context(), s, executor.Caller{}))
	h.Host.TakeCalls()
	return s
}

func also(pod string) claimOption {
	return alsoFor(resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: pod, UID: kubetypes.UID("uid-" + pod)})
}

func TestReassign(t *testing.T) {
	h := newReassigning(t, "a", "b", "c")
	shared := []claimOption{with("net", "a"), with("more", "b")}
	first := h.prepareAndRun(newClaim("c", append(shared, forPod("first"), also("second"))...), "first", "s1")
	require.Equal(t, kubetypes.UID("uid-first"), h.Row("a").PodUID)

	// The second pod starts while the first one runs. That causes no API request.
	second := h.Host.StartSandbox("second", "s2")
	h.wait(30)
	reads, _ := h.api.Counts()
	require.Zero(t, reads)

	// The first pod's sandbox stops. The pod may restart for as long as the claim is reserved for it.
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.Host.TakeCalls()
	h.wait(40)
	require.Empty(t, h.Host.TakeCalls())
	reads, _ = h.api.Counts()
	require.Greater(t, reads, 2)
	require.Less(t, reads, 10, "the claim is read less and less often")
	events := h.Host.TakeEvents()
	require.NotEmpty(t, events)
	require.Contains(t, events[0], "second: ClaimInUse: reason Failed: claim default/c is in use by pod default/first")

	// The first pod does not restart, and one of the claim's devices is replaced in the allocation.
	h.set(newClaim("c", with("net", "a"), with("more", "c"), forPod("second")))
	h.wait(11)
	calls := h.Host.TakeCalls()
	require.Equal(t, []string{"free a", "free b", "setup a", "setup c"}, calls[:4])
	require.ElementsMatch(t, []string{"attach a /s2", "attach c /s2"}, calls[4:])
	for _, device := range []string{"a", "c"} {
		require.Equal(t, "Attached", h.Row(device).Summary())
		require.Equal(t, second.PodUID, h.Row(device).PodUID)
	}
	require.Len(t, h.Rows(), 2)
	require.Equal(t, []string{"a", "c"}, h.Status.Applied["uid-c"])
	require.True(t, h.Executor.InPlace(second.PodUID, "s2"))
}

// A failed reassignment is retried, even if no device is prepared any more.
func TestReassignIsTriedAgain(t *testing.T) {
	h := newReassigning(t, "a")
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.Host.StartSandbox("second", "s2")
	h.set(newClaim("c", with("net", "a"), forPod("second")))
	h.Host.Fail["setup a"] = errors.New("busy")
	h.wait(20)
	require.Empty(t, h.Rows())

	clear(h.Host.Fail)
	h.wait(11)
	require.Equal(t, "Attached", h.Row("a").Summary())
	require.Equal(t, kubetypes.UID("uid-second"), h.Row("a").PodUID)
	h.Host.TakeCalls()
	h.wait(30)
	require.Empty(t, h.Host.TakeCalls())
}

// A claim that kubelet has unprepared is not prepared again, because nothing would release it.
func TestReassignAfterUnprepare(t *testing.T) {
	h := newReassigning(t, "a")
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.Host.StartSandbox("second", "s2")
	h.set(newClaim("c", with("net", "a"), forPod("second")))
	h.api.Fail = func(string, string) error { // while the claim is read
		h.api.Fail = nil
		h.api.Mu.Unlock()
		defer h.api.Mu.Lock()
		require.NoError(t, h.Unprepare(t.Context(), "uid-c"))
		h.Unprepared([]kubetypes.UID{"uid-c"})
		return nil
	}
	h.wait(30)
	require.Nil(t, h.api.Fail)
	require.Empty(t, h.Rows())
	require.NotContains(t, h.Host.TakeCalls(), "setup a")
}

// The first of the claim's pods to start a sandbox gets the devices.
func TestFirstSandboxGetsTheDevices(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"), also("second"))
	h.set(claim)
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "first", h.Row("a").PodName)
	h.Host.StartSandbox("second", "s2")
	h.wait(3)
	require.Equal(t, "second", h.Row("a").PodName)
	require.Equal(t, "Attached", h.Row("a").Summary())

	// The devices now stay with the second pod, even if kubelet calls Prepare again.
	h.Host.StartSandbox("first", "s1")
	h.Host.TakeCalls()
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	h.wait(20)
	require.Empty(t, h.Host.TakeCalls())
	require.Equal(t, "second", h.Row("a").PodName)

	// The same applies if kubelet calls Prepare after the second pod's sandbox was recreated.
	h.Host.StopSandbox("s2")
	require.NoError(t, h.Executor.Detach(t.Context(), types.Sandbox{ID: "s2", PodUID: "uid-second", PodNamespace: "default"}))
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "second", h.Row("a").PodName)
}

// Kubelet prepares a claim again for whichever pod has a sandbox.
func TestPrepareForThePodThatRuns(t *testing.T) {
	h := newReassigning(t, "a")
	h.Host.StartSandbox("second", "s2")
	_, err := h.Prepare(t.Context(), newClaim("c", with("net", "a"), forPod("first"), also("second")))
	require.NoError(t, err)
	require.Equal(t, "second", h.Row("a").PodName)
}

// A sandbox that started while the agent was down gets its devices without a CreateContainer event.
func TestLateAttachWithoutContainer(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("p"))
	h.set(claim)
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	h.wait(5)
	h.Host.StartSandbox("p", "old")
	s := h.Host.StartSandbox("p", "new")
	h.Host.Fail["attach a /new"] = errors.New("name net1 is taken")
	h.wait(5)
	require.Equal(t, "Failed", h.Row("a").Summary())
	require.Contains(t, h.Host.TakeEvents()[0], "p: FailedAttach: reason Failed: device a (claim default/c, request net): name net1 is taken")
	clear(h.Host.Fail)
	h.wait(11)
	require.True(t, h.Executor.InPlace(s.PodUID, "new"))
	reads, _ := h.api.Counts()
	require.Zero(t, reads)
}

// A sandbox that stops during an attach does not keep the devices.
func TestAttachToASandboxThatEnds(t *testing.T) {
	h := newReassigning(t, "a")
	_, err := h.Prepare(t.Context(), newClaim("c", with("net", "a"), forPod("p")))
	require.NoError(t, err)
	s := h.Host.StartSandbox("p", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Manager.attach(t.Context(), s))
	require.Nil(t, h.Row("a").Attachment)
}

// A device that was restored for a former pod goes to the waiting pod, not back to the former one.
func TestReassignAfterRestart(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("second"))
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.Insert(h.Row("a").With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) }))
	h.set(claim)
	h.Host.StartSandbox("second", "s2")
	h.Host.TakeCalls()
	h.wait(3)
	require.Equal(t, []string{"free a", "setup a", "attach a /s2"}, h.Host.TakeCalls())
	require.Equal(t, "second", h.Row("a").PodName)
}

// The agent may exit when only some of the claim's devices are reassigned. The former pod may then still be the right
// owner, and may have a device attached again by the time the claim is reconciled.
func TestReassignInterruptedBetweenDevices(t *testing.T) {
	for _, attached := range []bool{false, true} {
		h := newReassigning(t, "a", "b")
		claim := newClaim("c", with("net", "a"), with("more", "b"), forPod("first"), also("second"))
		h.set(claim)
		_, err := h.Prepare(t.Context(), claim)
		require.NoError(t, err)
		h.Delete("b")
		h.Insert(h.Row("a").With(func(r *tables.DRAAllocation) { r.Advance(tables.EnterPod) }))
		require.NoError(t, h.Host.MarkNeedsReprepare(claiminfo.Ref(claim)))
		s := h.Host.StartSandbox("first", "s1")
		if attached {
			require.NoError(t, h.Executor.AttachFor(t.Context(), s, executor.Caller{}))
		}
		h.wait(5)
		for _, device := range []string{"a", "b"} {
			require.Equal(t, "Attached", h.Row(device).Summary())
			require.Equal(t, s.PodUID, h.Row(device).PodUID)
		}
		h.Host.TakeCalls()
		h.wait(30)
		require.Empty(t, h.Host.TakeCalls())
	}
}

// A released claim needs to be prepared again for as long as kubelet believes that it is prepared.
func TestReleasedClaimNeedsReprepare(t *testing.T) {
	h := newReassigning(t, "a", "b")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	ref := claiminfo.Ref(claim)
	h.set(claim)
	require.NoError(t, h.Host.MarkNeedsReprepare(ref))
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Empty(t, h.Host.NeedsReprepare, "it is prepared")

	// The agent answers after it has released the devices, and the answer may not reach kubelet.
	h.Host.OnDetach = func() { require.Equal(t, []tables.ClaimRef{ref}, h.Host.ClaimsToReprepare()) }
	require.NoError(t, h.Unprepare(t.Context(), claim.UID))
	h.Host.OnDetach = nil
	h.Unprepared([]kubetypes.UID{claim.UID})
	h.Host.StartSandbox("other", "s1")
	h.wait(5)
	require.Equal(t, []tables.ClaimRef{ref}, h.Host.NeedsReprepare)
	reads, _ := h.api.Counts()
	require.Zero(t, reads)
	h.wait(10)
	require.Empty(t, h.Host.NeedsReprepare)

	// kubelet got no success response, because another claim could not be unprepared.
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.NoError(t, h.Unprepare(t.Context(), claim.UID))
	h.wait(30)
	require.Equal(t, []tables.ClaimRef{ref}, h.Host.NeedsReprepare)

	// The claim has since been allocated another device. The next pod gets it without a call from kubelet.
	h.set(newClaim("c", with("net", "b"), forPod("second")))
	h.Host.StartSandbox("second", "s2")
	h.wait(11)
	require.Equal(t, "Attached", h.Row("b").Summary())
	require.Empty(t, h.Host.NeedsReprepare)

	// A deleted claim loses its marker.
	gone := tables.ClaimRef{Namespace: "default", Name: "c", UID: "uid-former"}
	require.NoError(t, h.Host.MarkNeedsReprepare(gone))
	h.wait(11)
	require.Empty(t, h.Host.NeedsReprepare)
}

// An agent that exits soon after it answers Unprepare leaves the claim's needs-reprepare marker behind. The marker is
// cleared when the claim is deleted, even if no pod of its namespace runs on the node again.
func TestMarkerOfDeletedClaimIsCleared(t *testing.T) {
	h := newReassigning(t)
	claim := newClaim("c")
	require.NoError(t, h.Host.MarkNeedsReprepare(claiminfo.Ref(claim)))
	h.set(claim)
	h.wait(30)
	require.Equal(t, []tables.ClaimRef{claiminfo.Ref(claim)}, h.Host.NeedsReprepare)
	h.api.Mu.Lock()
	clear(h.api.Claims)
	h.api.Mu.Unlock()
	h.wait(11)
	require.Empty(t, h.Host.NeedsReprepare)
}

// Kubelet calls Unprepare about a second after the detach, just when the first reassignment is due.
func TestNoReadDuringUnprepare(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	first := h.prepareAndRun(claim, "first", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.wait(1)
	require.NoError(t, h.Unprepare(t.Context(), claim.UID))
	h.wait(1)
	h.Unprepared([]kubetypes.UID{claim.UID})
	h.wait(30)
	reads, _ := h.api.Counts()
	require.Zero(t, reads)
}

// The agent completes a reassignment that its previous run began by releasing the former pod's devices.
func TestReassignInterruptedByAgentExit(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("second"))
	h.set(claim)
	require.NoError(t, h.Host.MarkNeedsReprepare(claiminfo.Ref(claim)))
	h.wait(5)
	require.Empty(t, h.Host.TakeCalls(), "there is no sandbox")
	h.Host.StartSandbox("second", "s2")
	h.wait(11)
	require.Equal(t, []string{"setup a", "attach a /s2"}, h.Host.TakeCalls())
	require.Equal(t, "second", h.Row("a").PodName)
}

// A claim whose devices were released without kubelet is checked until it is deleted, even if no pod waits for it. All
// its state on the node is then removed, including its metadata files.
func TestMarkedClaimIsGone(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	first := h.prepareAndRun(claim, "first", "s1")
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	held, err := h.Executor.Lock(t.Context(), claim.UID)
	require.NoError(t, err)
	h.Executor.MarkNeedsReprepare(claiminfo.Ref(claim))
	require.NoError(t, held.Release(t.Context()))
	held.Unlock()
	h.Host.TakeCalls()

	h.wait(30)
	require.NotContains(t, h.Host.TakeCalls(), "undescribe c", "kubelet may still start containers that read the metadata")
	h.api.Mu.Lock()
	delete(h.api.Claims, "default/c")
	h.api.Mu.Unlock()
	h.wait(30)
	require.Contains(t, h.Host.TakeCalls(), "undescribe c")
	require.Empty(t, h.Executor.ClaimsToReprepare())
	reads, _ := h.api.Counts()
	h.wait(30)
	after, _ := h.api.Counts()
	require.Equal(t, reads, after)
}

// Metadata files stay for as long as the claim has prepared devices. A claim that is deleted during the release is
// therefore checked again.
func TestMarkedClaimIsGoneBeforeItsDevices(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	h.Executor.MarkNeedsReprepare(claiminfo.Ref(claim))
	h.wait(30)

	held, err := h.Executor.Lock(t.Context(), claim.UID)
	require.NoError(t, err)
	require.NoError(t, held.Release(t.Context()))
	held.Unlock()
	h.Host.TakeCalls()
	h.wait(30)
	require.Contains(t, h.Host.TakeCalls(), "undescribe c")
	require.Empty(t, h.Executor.ClaimsToReprepare())
}
