// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const waitFor, tick = 10 * time.Second, time.Millisecond

func TestSandboxLifeCycle(t *testing.T) {
	f := newFixture(t)
	a, b := f.prepare("pod", "a", 1), f.prepare("pod", "b", 2)
	f.prepare("pod", "vfio", -1)
	pod := newSandbox("pod", "s1")
	require.True(t, f.HasDevices("pod"))
	require.False(t, f.InPlace("pod", "s1"))

	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.at(a, pod.NetNS, "s1")
	f.at(b, pod.NetNS, "s1")
	require.Equal(t, "net-a", f.row("a").Attachment.IfName)
	require.Equal(t, "s1", f.row("vfio").Attachment.SandboxID, "a device without a link is in place at once")
	require.ElementsMatch(t, []string{"attach a", "attach b"}, f.node.takeCalls())
	require.True(t, f.InPlace("pod", "s1"))
	require.False(t, f.InPlace("pod", "s2"))

	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.Empty(t, f.node.takeCalls(), "what is in place is not touched again")

	for range 3 { // stopped twice and removed
		require.NoError(t, f.Detach(t.Context(), pod))
	}
	f.at(a, "", "")
	f.at(b, "", "")
	require.Nil(t, f.row("vfio").Attachment)
}

func TestPodWithoutClaimIsNotTouched(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	other := types.Sandbox{ID: "x", PodUID: "other"}
	require.False(t, f.HasDevices("other"))
	require.True(t, f.InPlace("other", "x"))
	require.NoError(t, f.AttachFor(t.Context(), other, Caller{}))
	require.NoError(t, f.Detach(t.Context(), other))
	f.SynchronizeFor(t.Context(), []types.Sandbox{other}, func() {})
	require.Empty(t, f.node.takeCalls())
}

// If the second device fails to attach, the first returns to the host. The retry succeeds.
func TestFailureLeavesNothingInThePod(t *testing.T) {
	f := newFixture(t)
	a, b := f.prepare("pod", "a", 1), f.prepare("pod", "b", 2)
	f.node.fail["attach b"] = errors.New("name net-b is taken in the pod")

	require.EqualError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}),
		"device b (claim default/claim, request net): name net-b is taken in the pod")
	f.at(a, "", "")
	f.at(b, "", "")
	require.Equal(t, "reason Failed: name net-b is taken in the pod", f.row("b").Error)
	require.Empty(t, f.row("a").Error)

	clear(f.node.fail)
	again := newSandbox("pod", "s2")
	require.NoError(t, f.AttachFor(t.Context(), again, Caller{}))
	f.at(a, again.NetNS, "s2")
	f.at(b, again.NetNS, "s2")
	require.Empty(t, f.row("b").Error)
}

// If the rollback of an attach fails, the attachment stays recorded, so that the detach is retried.
func TestFailedUndoKeepsTheAttachment(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	f.prepare("pod", "b", 2)
	pod := newSandbox("pod", "s1")
	f.node.fail["attach b"] = errors.New("no")
	f.node.fail["detach a"] = errors.New("busy")
	require.Error(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.at(a, pod.NetNS, "s1")
	require.Contains(t, f.row("a").Error, "busy")

	clear(f.node.fail)
	require.NoError(t, f.Detach(t.Context(), pod))
	f.at(a, "", "")
	require.Empty(t, f.row("a").Error)
}

// A pod on the host network cannot get a device.
func TestHostNetworkPodIsRefused(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	pod.NetNS = ""
	err := f.AttachFor(t.Context(), pod, Caller{})
	require.ErrorIs(t, err, errNone)
	require.ErrorContains(t, err, "pod default/pod: device a (claim default/claim, request net)")
	require.NoError(t, f.Detach(t.Context(), pod))
	f.at(a, "", "")
	require.Empty(t, f.node.takeCalls())
}

// The sandbox is recreated. A late stop event for the old sandbox does not detach the device from the new one.
func TestNewSandboxBeforeOldStop(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	old, fresh := newSandbox("pod", "old"), newSandbox("pod", "new")
	require.NoError(t, f.AttachFor(t.Context(), old, Caller{}))
	require.NoError(t, f.AttachFor(t.Context(), fresh, Caller{}))
	f.at(a, fresh.NetNS, "new")
	require.NoError(t, f.Detach(t.Context(), old))
	f.at(a, fresh.NetNS, "new")
}

// The runtime omits the network namespace from the stop event, so the recorded one is used.
func TestStopWithoutNamespace(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	bare := pod
	bare.NetNS = ""

	f.node.fail["detach a"] = errors.New("busy")
	require.EqualError(t, f.Detach(t.Context(), bare), "detach device a (claim default/claim, request net): busy")
	f.at(a, pod.NetNS, "s1")
	require.Equal(t, "Failed", f.row("a").Summary())

	clear(f.node.fail)
	require.NoError(t, f.Detach(t.Context(), bare))
	f.at(a, "", "")
}

// The runtime removes its path during the detach. The held path ends with the detach, so no row may keep it.
func TestStopUsesTheHeldNamespace(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	held, release := f.HoldNetNS(pod)
	defer release()

	f.node.fail["detach a"] = errors.New("busy")
	require.Error(t, f.Detach(t.Context(), held))
	require.Equal(t, pod.NetNS, f.row("a").Attachment.NetNS)

	clear(f.node.fail)
	require.NoError(t, f.Detach(t.Context(), held))
	require.Equal(t, "held "+pod.NetNS, f.node.detachedFrom)
	f.at(a, "", "")
}

// A restored device has no recorded attachment, so its link has to be located.
func TestStopLocatesRestoredDevice(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	f.node.put(a.ID, pod.NetNS)
	require.NoError(t, f.Detach(t.Context(), pod))
	f.at(a, "", "")
}

// A virtual link is deleted with the previous sandbox's namespace, and the executor recreates it.
func TestVirtualLinkIsRecreated(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "old"), Caller{}))
	f.node.end(a.ID)

	fresh := newSandbox("pod", "new")
	require.NoError(t, f.AttachFor(t.Context(), fresh, Caller{}))
	now := f.row("a").PreparedDevice
	require.Equal(t, 101, now.Link().Index)
	f.at(now, fresh.NetNS, "new")

	f.node.end(now.Link())
	require.NoError(t, f.release(t.Context(), "pod"), "a deleted link need not return to the host")
	require.Empty(t, f.rows())
}

// A VF whose former sandbox stopped without an event is moved from its current network namespace.
func TestPCILinkIsFetched(t *testing.T) {
	f := newFixture(t)
	vf := f.prepare("pod", "vf", 1)
	vf.ID = nic.PCI("0000:03:00.1")
	f.node.put(vf.ID, "somewhere")
	f.insert(f.row("vf").With(func(a *tables.DRAAllocation) { a.PreparedDevice = vf }))
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.at(vf, pod.NetNS, "s1")
	require.Equal(t, []string{"attach vf", "detach vf", "attach vf"}, f.node.takeCalls())
}

// An attach that outlasts the runtime's timeout is not started twice and delays no other pod. The caller decides
// whether the sandbox has stopped.
func TestLateAttach(t *testing.T) {
	f := newFixture(t)
	a, b := f.prepare("pod", "a", 1), f.prepare("other", "b", 2)
	release := f.node.hold("attach a")
	pod, other := newSandbox("pod", "s1"), newSandbox("other", "s2")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- f.AttachFor(ctx, pod, Caller{}) }()
	require.Eventually(t, f.node.seen("attach a"), waitFor, tick)
	cancel()

	require.NoError(t, f.AttachFor(t.Context(), other, Caller{}))
	f.at(b, other.NetNS, "s2")
	require.EqualError(t, f.AttachFor(ctx, pod, Caller{}), "pod default/pod: an earlier attach or detach is still running: context canceled")
	require.ErrorIs(t, f.Detach(ctx, newSandbox("pod", "former")), errPodBusy)

	release()
	require.NoError(t, <-done)
	f.at(a, pod.NetNS, "s1")
	require.NoError(t, f.Detach(t.Context(), pod))
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{Exists: func() bool { return false }}))
	f.at(a, "", "")
}

// If a device unexpectedly disappears from the table during an attach, the attach is undone.
func TestRowGoneMeanwhile(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	for _, setUpAgain := range []bool{false, true} {
		if setUpAgain {
			f.prepare("pod", "a", 1)
			f.node.end(a.ID)
		}
		release := f.node.hold("attach a")
		f.node.takeCalls()
		done := make(chan error)
		go func() { done <- f.AttachFor(context.Background(), newSandbox("pod", "s1"), Caller{}) }()
		require.Eventually(t, f.node.seen("attach a"), waitFor, tick)
		f.delete("a")
		release()
		require.ErrorContains(t, <-done, "the claim was unprepared meanwhile")
		ns, there := f.node.where(a.ID)
		require.Empty(t, ns)
		require.Equal(t, !setUpAgain, there)
		if setUpAgain {
			require.Equal(t, []string{"attach a", "setup a", "attach a", "detach a", "free a"}, f.node.takeCalls())
		}
	}
}

func TestSynchronize(t *testing.T) {
	f := newFixture(t)
	inside := f.prepare("restored", "a", 1)
	missed := f.prepare("missed", "b", 2)
	waiting := f.prepare("waiting", "c", 3)
	left := f.prepare("stopped", "d", 4)
	setUpAgain := f.prepare("again", "e", 5)
	unclear := f.prepare("unclear", "g", 6)
	f.prepare("restored", "vfio", -1)

	restored, missedSandbox := newSandbox("restored", "s-restored"), newSandbox("missed", "s-missed")
	f.node.put(inside.ID, restored.NetNS)
	stopped := newSandbox("stopped", "s-stopped")
	require.NoError(t, f.AttachFor(t.Context(), stopped, Caller{}))
	f.node.gone[stopped.NetNS] = true
	oldSandbox := newSandbox("again", "s-old")
	require.NoError(t, f.AttachFor(t.Context(), oldSandbox, Caller{}))
	f.node.put(setUpAgain.ID, "")
	newest := newSandbox("again", "s-new")
	newest.Populated = true
	one, two := newSandbox("unclear", "s-one"), newSandbox("unclear", "s-two")

	f.SynchronizeFor(t.Context(), []types.Sandbox{restored, missedSandbox, stopped, oldSandbox, newest, one, two, newSandbox("bystander", "s-bystander")}, func() {})

	f.at(inside, restored.NetNS, "s-restored")
	require.Equal(t, "found0", f.row("a").Attachment.IfName)
	require.Equal(t, "s-restored", f.row("vfio").Attachment.SandboxID)
	f.at(missed, missedSandbox.NetNS, "s-missed")
	f.at(waiting, "", "")
	f.at(left, "", "")
	f.at(setUpAgain, newest.NetNS, "s-new")
	f.at(unclear, "", "")

	require.NoError(t, f.AttachFor(t.Context(), two, Caller{}), "as CreateContainer reports")
	f.at(unclear, two.NetNS, "s-two")
}

func TestSynchronizeRecordsWhatFails(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	for _, call := range []string{"attach a", "where a"} {
		f.node.fail[call] = errors.New("no")
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		require.Contains(t, f.row("a").Error, "no")
		f.at(a, "", "")
		clear(f.node.fail)
	}
	require.Equal(t, []string{pod.PodName + " " + types.ReasonFailedAttach}, f.node.events)
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	f.at(a, pod.NetNS, "s1")
	require.Empty(t, f.row("a").Error)

	f.node.fail["detach a"] = errors.New("busy")
	f.SynchronizeFor(t.Context(), nil, func() {})
	f.at(a, pod.NetNS, "s1")
	require.Equal(t, "reason Failed: busy", f.row("a").Error)
	clear(f.node.fail)
	f.SynchronizeFor(t.Context(), nil, func() {})
	f.at(a, "", "")
}

// asked is a context that reports when Done is called, which happens when a caller waits for a lock.
type asked struct {
	context.Context
	done func() // called once
}

func (c asked) Done() <-chan struct{} {
	c.done()
	return c.Context.Done()
}

// An event that waits for one claim's lock also handles a claim of the pod that is prepared in the meantime.
func TestClaimPreparedWhileAnEventWaits(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	first, err := f.Lock(t.Context(), "claim-of-pod")
	require.NoError(t, err)
	done := make(chan error)
	waits := make(chan struct{})
	go func() {
		done <- f.AttachFor(asked{t.Context(), sync.OnceFunc(func() { close(waits) })}, newSandbox("pod", "s1"), Caller{})
	}()
	<-waits
	second, err := f.Lock(t.Context(), "another")
	require.NoError(t, err)
	row, b := f.newRow("pod", "b", 2)
	f.insert(row.With(func(r *tables.DRAAllocation) { r.ClaimUID = "another" }))
	first.Unlock()
	select {
	case err := <-done:
		t.Fatal("the other claim is being prepared: ", err)
	case <-waited(20):
	}
	second.Unlock()
	require.NoError(t, <-done)
	f.at(a, "/run/netns/s1", "s1")
	f.at(b, "/run/netns/s1", "s1")
}

// Events for pods that share claims do not deadlock with each other or with Prepare, in any order.
func TestLocksHaveAnOrder(t *testing.T) {
	f := newFixture(t)
	for i, pod := range []kubetypes.UID{"p", "q"} {
		for j, claim := range []kubetypes.UID{"c1", "c2", "c3"} {
			row, _ := f.newRow(pod, string(pod)+string(rune('0'+(j+i)%3)), 10*i+j+1)
			f.insert(row.With(func(r *tables.DRAAllocation) { r.ClaimUID = claim }))
		}
	}
	require.Equal(t, []kubetypes.UID{"c1", "c2", "c3"}, claimsOf(f.rows()))
	require.Equal(t, []kubetypes.UID{"c1", "c2", "c3"}, claimsOf(f.RowsOfPod("q")))
	const rounds = 100
	done := make(chan struct{})
	work := func(do func()) {
		go func() {
			for range rounds {
				do()
			}
			done <- struct{}{}
		}()
	}
	for _, pod := range []kubetypes.UID{"p", "q"} {
		s := newSandbox(pod, "s-"+string(pod))
		work(func() { _ = f.AttachFor(t.Context(), s, Caller{}) })
		work(func() { _ = f.Detach(t.Context(), s) })
	}
	work(func() {
		f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("p", "s-p"), newSandbox("q", "s-q")}, func() {})
	})
	work(func() {
		if claim, err := f.Lock(t.Context(), "c2"); err == nil {
			claim.Unlock()
		}
	})
	for range 6 {
		<-done
	}
}

// An update applies to the device's current state, and only if the device still belongs to the claim.
func TestUpdate(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	row := f.row("a")
	foreign := row.With(func(r *tables.DRAAllocation) {
		r.ClaimUID = "other"
		r.ClaimName = "other"
		r.Error = "e"
	})
	for _, stranger := range []*tables.DRAAllocation{foreign, row.With(func(r *tables.DRAAllocation) { r.PodUID = "other"; r.Error = "e" })} {
		now, err := f.edit(stranger, func(r *tables.DRAAllocation) { r.Error = "changed" })
		require.NoError(t, err)
		require.Nil(t, now)
		require.NoError(t, f.update(remove(stranger)))
		b, _ := f.newRow("pod", "b", 2)
		require.EqualError(t, f.update(put(b), put(stranger)),
			"device a is still held by claim default/claim (uid claim-of-pod) of pod default/pod (uid pod)")
		require.Equal(t, []*tables.DRAAllocation{row}, f.rows(), "all or none")
	}
	before := f.table.Revision(f.db.ReadTxn())
	now, err := f.edit(row, func(*tables.DRAAllocation) {})
	require.NoError(t, err)
	require.Equal(t, row, now)
	require.Equal(t, before, f.table.Revision(f.db.ReadTxn()), "what stays the same is not written")
	require.True(t, f.HasDevices("pod"))
	require.NoError(t, f.update(remove(row), remove(foreign)))
	require.Empty(t, f.rows())
	require.False(t, f.HasDevices("pod"))
}

func TestRestore(t *testing.T) {
	f := newFixture(t)
	initialized := func() bool {
		done, _ := f.table.Initialized(f.db.ReadTxn())
		return done
	}
	require.False(t, initialized())
	a, _ := f.newRow("pod", "a", 1)
	b, _ := f.newRow("pod", "b", 2)
	require.NoError(t, f.Restore([]*tables.DRAAllocation{a, b}))
	require.Equal(t, []*tables.DRAAllocation{a, b}, statedb.Collect(f.table.All(f.db.ReadTxn())))
	require.True(t, initialized())
}

// A prepared device records whether the pod caused its error, for as long as it has that error.
func TestPodFault(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	for _, tt := range []struct {
		err      error
		podFault bool
	}{
		{fmt.Errorf("add a route: %w", links.ErrPodConflict), true},
		{errors.New("the PF is busy"), false},
		{errNotTaken, true},
		{nil, false},
	} {
		f.node.fail["attach a"] = tt.err
		require.ErrorIs(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), tt.err)
		require.Equal(t, tt.podFault, f.row("a").PodFault, "%v", tt.err)
	}
	require.Equal(t, 1.0, testutil.ToFloat64(f.metrics.moves.WithLabelValues("attach", "failure")), "only the node's")
}
