// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// reassigning is a node whose claims are reconciled only when a test calls wait.
type reassigning struct {
	*fixture
	api   *fakeAPI
	clock time.Time
}

func newReassigning(t testing.TB, devices ...string) *reassigning {
	h := &reassigning{fixture: newFixture(t, devices...), api: newFakeAPI(), clock: time.Unix(1000, 0)}
	h.Claims = h.api
	h.Enable(StepReassign, StepForget)
	h.Now = func() time.Time { return h.clock }
	return h
}

// set makes the API's claim this one.
func (h *reassigning) set(claim *resourceapi.ResourceClaim) {
	h.api.mu.Lock()
	defer h.api.mu.Unlock()
	h.api.claims[claim.Namespace+"/"+claim.Name] = claim
}

// wait looks at the claims for so many seconds.
func (h *reassigning) wait(seconds int) {
	for range seconds {
		for _, key := range h.keys() {
			h.reconcile(h.t.Context(), key)
		}
		h.clock = h.clock.Add(time.Second)
	}
}

// prepareAndRun gives the claim to a pod that runs.
func (h *reassigning) prepareAndRun(claim *resourceapi.ResourceClaim, pod, sandbox string) executor.Sandbox {
	h.t.Helper()
	h.set(claim)
	_, err := h.Prepare(h.t.Context(), claim)
	require.NoError(h.t, err)
	s := h.host.run(pod, sandbox)
	require.NoError(h.t, h.Executor.Attach(h.t.Context(), s))
	h.host.takeCalls()
	return s
}

func also(pod string) claimOption {
	return alsoFor(resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: pod, UID: kubetypes.UID("uid-" + pod)})
}

func TestReassign(t *testing.T) {
	h := newReassigning(t, "a", "b", "c")
	shared := []claimOption{with("net", "a"), with("more", "b")}
	first := h.prepareAndRun(newClaim("c", append(shared, forPod("first"), also("second"))...), "first", "s1")
	require.Equal(t, kubetypes.UID("uid-first"), h.row("a").PodUID)

	// The second pod comes while the first one runs: nothing is asked of the API.
	second := h.host.run("second", "s2")
	h.wait(30)
	reads, _ := h.api.counts()
	require.Zero(t, reads)

	// The first pod's sandbox ends. While the claim is reserved for it, it may come back.
	h.host.stop("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.host.takeCalls()
	h.wait(40)
	require.Empty(t, h.host.takeCalls())
	reads, _ = h.api.counts()
	require.Greater(t, reads, 2)
	require.Less(t, reads, 10, "it is asked less often as time goes by")
	events := h.host.takeEvents()
	require.NotEmpty(t, events)
	require.Contains(t, events[0], "second: ClaimInUse: claim default/c is in use by pod default/first")

	// It does not, and the claim has been allocated another device in the place of one.
	h.set(newClaim("c", with("net", "a"), with("more", "c"), forPod("second")))
	h.wait(11)
	require.Equal(t, []string{"return a", "free a", "return b", "free b", "setup a", "setup c", "attach a /s2", "attach c /s2"}, h.host.takeCalls())
	for _, device := range []string{"a", "c"} {
		require.Equal(t, "Attached", h.row(device).State())
		require.Equal(t, second.PodUID, h.row(device).PodUID)
	}
	require.Len(t, h.rows(), 2)
	require.Equal(t, []string{"a", "c"}, h.status.applied["uid-c"])
	require.True(t, h.Executor.InPlace(second.PodUID, "s2"))
}

// A reassignment that fails is tried again, also when nothing is prepared any more.
func TestReassignIsTriedAgain(t *testing.T) {
	h := newReassigning(t, "a")
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	h.host.stop("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.host.run("second", "s2")
	h.set(newClaim("c", with("net", "a"), forPod("second")))
	h.host.fail["setup a"] = errors.New("busy")
	h.wait(20)
	require.Empty(t, h.rows())

	clear(h.host.fail)
	h.wait(11)
	require.Equal(t, "Attached", h.row("a").State())
	require.Equal(t, kubetypes.UID("uid-second"), h.row("a").PodUID)
	h.host.takeCalls()
	h.wait(30)
	require.Empty(t, h.host.takeCalls())
}

// What kubelet has unprepared is not prepared again: nobody would free it.
func TestReassignAfterUnprepare(t *testing.T) {
	h := newReassigning(t, "a")
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	h.host.stop("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.host.run("second", "s2")
	h.set(newClaim("c", with("net", "a"), forPod("second")))
	h.api.fail = func(string, string) error { // while the claim is read
		h.api.fail = nil
		h.api.mu.Unlock()
		defer h.api.mu.Lock()
		require.NoError(t, h.Unprepare(t.Context(), "uid-c"))
		h.Unprepared([]kubetypes.UID{"uid-c"})
		return nil
	}
	h.wait(30)
	require.Nil(t, h.api.fail)
	require.Empty(t, h.rows())
	require.NotContains(t, h.host.takeCalls(), "setup a")
}

// The first sandbox of a pod of the claim gets the devices.
func TestFirstSandboxGetsTheDevices(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"), also("second"))
	h.set(claim)
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "first", h.row("a").PodName)
	h.host.run("second", "s2")
	h.wait(3)
	require.Equal(t, "second", h.row("a").PodName)
	require.Equal(t, "Attached", h.row("a").State())

	// From now on it is the second pod's, whatever kubelet asks.
	h.host.run("first", "s1")
	h.host.takeCalls()
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	h.wait(20)
	require.Empty(t, h.host.takeCalls())
	require.Equal(t, "second", h.row("a").PodName)

	// The same applies if kubelet calls Prepare after the second pod's sandbox was recreated.
	h.host.stop("s2")
	require.NoError(t, h.Executor.Detach(t.Context(), executor.Sandbox{ID: "s2", PodUID: "uid-second", PodNamespace: "default"}))
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "second", h.row("a").PodName)
}

// Kubelet prepares a claim again for whichever pod has a sandbox.
func TestPrepareForThePodThatRuns(t *testing.T) {
	h := newReassigning(t, "a")
	h.host.run("second", "s2")
	_, err := h.Prepare(t.Context(), newClaim("c", with("net", "a"), forPod("first"), also("second")))
	require.NoError(t, err)
	require.Equal(t, "second", h.row("a").PodName)
}

// A sandbox that started while the agent was down gets its devices without being asked for a container.
func TestLateAttachWithoutContainer(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("p"))
	h.set(claim)
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	h.wait(5)
	h.host.run("p", "old")
	s := h.host.run("p", "new")
	h.host.fail["attach a /new"] = errors.New("name net1 is taken")
	h.wait(5)
	require.Equal(t, "Failed", h.row("a").State())
	require.Contains(t, h.host.takeEvents()[0], "p: FailedAttach: device a (claim default/c, request net): name net1 is taken")
	clear(h.host.fail)
	h.wait(11)
	require.True(t, h.Executor.InPlace(s.PodUID, "new"))
	reads, _ := h.api.counts()
	require.Zero(t, reads)
}

// A sandbox that ends while devices are attached to it does not keep them.
func TestAttachToASandboxThatEnds(t *testing.T) {
	h := newReassigning(t, "a")
	_, err := h.Prepare(t.Context(), newClaim("c", with("net", "a"), forPod("p")))
	require.NoError(t, err)
	s := h.host.run("p", "s1")
	h.host.stop("s1")
	require.NoError(t, h.Manager.attach(t.Context(), s))
	require.Nil(t, h.row("a").Attachment)
}

// A device that was restored for a former pod goes to the pod that waits, not back.
func TestReassignAfterRestart(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("second"))
	first := h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.insert(h.row("a").With(func(r *tables.DRAAllocation) { r.Releasing = true }))
	h.set(claim)
	h.host.run("second", "s2")
	h.host.takeCalls()
	h.wait(3)
	require.Equal(t, []string{"return a", "free a", "setup a", "attach a /s2"}, h.host.takeCalls())
	require.Equal(t, "second", h.row("a").PodName)
}

// The end of the agent may leave some of the claim's devices with the former pod, which may still be the one to get them,
// and have one of them attached by the time that it is looked at.
func TestReassignInterruptedBetweenDevices(t *testing.T) {
	for _, attached := range []bool{false, true} {
		h := newReassigning(t, "a", "b")
		claim := newClaim("c", with("net", "a"), with("more", "b"), forPod("first"), also("second"))
		h.set(claim)
		_, err := h.Prepare(t.Context(), claim)
		require.NoError(t, err)
		h.remove("b")
		h.insert(h.row("a").With(func(r *tables.DRAAllocation) { r.Held = true }))
		require.NoError(t, h.host.MarkNeedsReprepare(claiminfo.Ref(claim)))
		s := h.host.run("first", "s1")
		if attached {
			require.NoError(t, h.Executor.Attach(t.Context(), s))
		}
		h.wait(5)
		for _, device := range []string{"a", "b"} {
			require.Equal(t, "Attached", h.row(device).State())
			require.Equal(t, s.PodUID, h.row(device).PodUID)
		}
		h.host.takeCalls()
		h.wait(30)
		require.Empty(t, h.host.takeCalls())
	}
}

// A released claim needs to be prepared again for as long as kubelet believes that it is prepared.
func TestClaimThatKubeletTakesForPrepared(t *testing.T) {
	h := newReassigning(t, "a", "b")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	ref := claiminfo.Ref(claim)
	h.set(claim)
	require.NoError(t, h.host.MarkNeedsReprepare(ref))
	_, err := h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Empty(t, h.host.marked, "it is prepared")

	// The agent answers after it has released the devices, and the answer may not reach kubelet.
	h.host.onReturn = func() { require.Equal(t, []tables.ClaimRef{ref}, h.host.ClaimsToReprepare()) }
	require.NoError(t, h.Unprepare(t.Context(), claim.UID))
	h.host.onReturn = nil
	h.Unprepared([]kubetypes.UID{claim.UID})
	h.host.run("other", "s1")
	h.wait(5)
	require.Equal(t, []tables.ClaimRef{ref}, h.host.marked)
	reads, _ := h.api.counts()
	require.Zero(t, reads)
	h.wait(10)
	require.Empty(t, h.host.marked)

	// Kubelet was not told, since another claim could not be unprepared.
	_, err = h.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.NoError(t, h.Unprepare(t.Context(), claim.UID))
	h.wait(30)
	require.Equal(t, []tables.ClaimRef{ref}, h.host.marked)

	// The next pod of the claim, which has been allocated another device since, gets that without kubelet.
	h.set(newClaim("c", with("net", "b"), forPod("second")))
	h.host.run("second", "s2")
	h.wait(11)
	require.Equal(t, "Attached", h.row("b").State())
	require.Empty(t, h.host.marked)

	// A deleted claim loses its marker.
	gone := tables.ClaimRef{Namespace: "default", Name: "c", UID: "uid-former"}
	require.NoError(t, h.host.MarkNeedsReprepare(gone))
	h.wait(11)
	require.Empty(t, h.host.marked)
}

// An agent that exits soon after it answers Unprepare leaves the claim's needs-reprepare marker behind. The marker is
// cleared when the claim is deleted, even if no pod of its namespace runs on the node again.
func TestMarkerOfDeletedClaimIsCleared(t *testing.T) {
	h := newReassigning(t)
	claim := newClaim("c")
	require.NoError(t, h.host.MarkNeedsReprepare(claiminfo.Ref(claim)))
	h.set(claim)
	h.wait(30)
	require.Equal(t, []tables.ClaimRef{claiminfo.Ref(claim)}, h.host.marked)
	h.api.mu.Lock()
	clear(h.api.claims)
	h.api.mu.Unlock()
	h.wait(11)
	require.Empty(t, h.host.marked)
}

// The agent completes a reassignment that its previous run began by releasing the former pod's devices.
func TestReassignInterruptedByAgentExit(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("second"))
	h.set(claim)
	require.NoError(t, h.host.MarkNeedsReprepare(claiminfo.Ref(claim)))
	h.wait(5)
	require.Empty(t, h.host.takeCalls(), "there is no sandbox")
	h.host.run("second", "s2")
	h.wait(11)
	require.Equal(t, []string{"setup a", "attach a /s2"}, h.host.takeCalls())
	require.Equal(t, "second", h.row("a").PodName)
}

// A claim that has lost its devices without kubelet is looked at until it is gone, and then nothing of it stays on the node: not what
// its pods have read either. It needs no pod that waits.
func TestMarkedClaimIsGone(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), forPod("first"))
	first := h.prepareAndRun(claim, "first", "s1")
	h.host.stop("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	held, err := h.Executor.Lock(t.Context(), claim.UID)
	require.NoError(t, err)
	h.Executor.MarkNeedsReprepare(claiminfo.Ref(claim))
	require.NoError(t, held.Release(t.Context()))
	held.Unlock()
	h.host.takeCalls()

	h.wait(30)
	require.NotContains(t, h.host.takeCalls(), "undescribe c", "kubelet may have containers of it read that")
	h.api.mu.Lock()
	delete(h.api.claims, "default/c")
	h.api.mu.Unlock()
	h.wait(30)
	require.Contains(t, h.host.takeCalls(), "undescribe c")
	require.Empty(t, h.Executor.ClaimsToReprepare())
	reads, _ := h.api.counts()
	h.wait(30)
	after, _ := h.api.counts()
	require.Equal(t, reads, after)
}

// What pods have read stays for as long as the claim has rows. So one that is gone while its devices are being freed is looked at again.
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
	h.host.takeCalls()
	h.wait(30)
	require.Contains(t, h.host.takeCalls(), "undescribe c")
	require.Empty(t, h.Executor.ClaimsToReprepare())
}
