// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// writerFixture is a fixture with a real status writer and a fake API server.
type writerFixture struct {
	*fixture
	api    *claimtest.API
	writer *Writer
	log    *testenv.LogBuffer
}

func newWriterFixture(t *testing.T, api *claimtest.API, names ...string) *writerFixture {
	// The writer changes the stored claims in the background, while a test passes its own copies to Prepare.
	for key, claim := range api.Claims {
		api.Claims[key] = claim.DeepCopy()
	}
	f := &writerFixture{fixture: newFixture(t, names...), api: api, log: &testenv.LogBuffer{}}
	f.newWriter()
	return f
}

func (f *writerFixture) newWriter() {
	f.writer = newWriter(f.T, WriterParams{
		Logger: slog.New(slog.NewTextHandler(f.log, nil)),
		DB:     f.DB, Allocations: f.Allocations, Faults: f.Faults, Client: statusClient{f.api},
		DriverName: testDriver, NodeName: testNode, BootID: testBoot,
	})
	f.Dependencies.StatusWriter = f.writer
}

// run runs the writer until the test ends or the returned function is called.
func (f *writerFixture) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- f.writer.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(f.T, <-done)
	})
	f.T.Cleanup(stop)
	return stop
}

// committed waits until the writer has processed all changes so far.
func (f *writerFixture) committed() {
	f.T.Helper()
	// Insert a marker for a claim that does not exist. Its write fails after all earlier writes were started.
	f.Insert(&tables.DRAAllocation{DeviceName: "marker", Pool: "marker", ClaimNamespace: "default", ClaimName: "marker",
		ClaimUID: kubetypes.UID(fmt.Sprint("marker",
			time.Now().UnixNano())), PreparedDevice: &claimtest.FakeDevice{Host: f.Host}})
	_, before := f.api.Counts()
	require.Eventually(f.T, func() bool { _, after := f.api.Counts(); return after > before }, waitFor, tick)
}

func TestWriterFollowsRows(t *testing.T) {
	claim := newClaim("c", with("net", "a"), with("x", "b"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a", "b")
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.committed()
	_, writes := f.api.Counts()
	require.Equal(t, 2, writes, "Prepare and the marker: what Prepare wrote is not written again")
	since := condition(t, f.api.Devices("c")[1]).LastTransitionTime

	f.MarkAttached("a")
	require.Eventually(t, func() bool { return f.api.Devices("c")[0].NetworkData != nil }, waitFor, tick)
	entries := f.api.Devices("c")
	require.Equal(t, &resourceapi.NetworkDeviceData{InterfaceName: "net1", HardwareAddress: "02:00:00:00:00:01", IPs: []string{"192.0.2.4/24"}}, entries[0].NetworkData)
	c := condition(t, entries[0])
	require.Equal(t, metav1.ConditionTrue, c.Status)
	require.Equal(t, "Attached", c.Reason)
	require.NotEmpty(t, entries[0].Data.Raw, "the record must stay")
	require.Equal(t, since, condition(t, entries[1]).LastTransitionTime)
	_, err = types.DecodeRecord(entries[0].Data.Raw)
	require.NoError(t, err)

	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Attachment = nil; r.Error = "taken" }))
	require.Eventually(t, func() bool { return f.api.Devices("c")[0].NetworkData == nil }, waitFor, tick)
	c = condition(t, f.api.Devices("c")[0])
	require.Equal(t, "Failed", c.Reason)
	require.Equal(t, "taken; a is Failed, next step: attach it again", c.Message)
	require.Equal(t, metav1.ConditionFalse, c.Status)

	_, before := f.api.Counts()
	f.Insert(f.Row("a").With(func(*tables.DRAAllocation) {}))
	f.committed()
	_, after := f.api.Counts()
	require.Equal(t, before+1, after, "only the marker: nothing had changed")

	require.NoError(t, f.Unprepare(t.Context(), claim.UID))
	require.Eventually(t, func() bool { return len(f.api.Devices("c")) == 0 }, waitFor, tick)
	require.Eventually(t, func() bool { return !f.writer.knows(claim.UID) }, waitFor, tick, "state of deleted claims must not accumulate")
}

// racingTable calls a function between a reader's snapshot and its use of the rows.
type racingTable struct {
	statedb.Table[*tables.DRAAllocation]
	afterSnapshot func()
}

func (r racingTable) List(txn statedb.ReadTxn, query statedb.Query[*tables.DRAAllocation],
) iter.Seq2[*tables.DRAAllocation, statedb.Revision] {
	r.afterSnapshot()
	return r.Table.List(txn, query)
}

func TestWriterClearsAClaimThatIsReleasedDuringAWrite(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	ref := f.Row("a").ClaimRef()
	release := sync.OnceFunc(func() { require.NoError(t, f.Unprepare(t.Context(), claim.UID)) })
	f.writer.Allocations = racingTable{f.Allocations, release}

	require.NoError(t, f.writer.reconcile(t.Context(), ref))
	require.Len(t, f.api.Devices("c"), 1, "this pass has the old rows")
	require.NoError(t, f.writer.reconcile(t.Context(), ref))
	require.Empty(t, f.api.Devices("c"))
}

// Synchronous writes use only the priority client, and background writes use only the background client.
func TestWriterUsesTwoClients(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	background := claimtest.NewAPI(claim.DeepCopy())
	f.writer.Background = statusClient{background}
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	_, writes := background.Counts()
	require.Zero(t, writes)
	require.Len(t, f.api.Devices("c"), 1)

	f.MarkAttached("a")
	require.Eventually(t, func() bool { return len(background.Devices("c")) == 1 }, waitFor, tick)
	require.NoError(t, f.Unprepare(t.Context(), claim.UID))
	require.Eventually(t, func() bool { return len(background.Devices("c")) == 0 }, waitFor, tick)
	_, writes = f.api.Counts()
	require.Equal(t, 1, writes, "only Prepare waits for its write")
}

// Fifty consecutive changes cause only a few writes.
func TestWriterCoalesces(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.run()
	f.MarkAttached("a")
	for i := range 50 {
		f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Error = fmt.Sprint("failure ", i) }))
	}
	require.Eventually(t, func() bool {
		return strings.HasPrefix(condition(t, f.api.Devices("c")[0]).Message, "failure 49;")
	}, waitFor, tick)
	_, writes := f.api.Counts()
	require.Less(t, writes, 10)
}

func TestTransitionTimeIsStable(t *testing.T) {
	t0 := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	s := []deviceStatus{{Pool: "p", Device: "a", Ready: metav1.ConditionFalse}}
	first := transitionsOf(s, nil, t0)
	require.Equal(t, first, transitionsOf(s, first, t0.Add(time.Hour)))
	s[0].Message = "other words"
	s[0].Reason = "Other"
	require.Equal(t, first, transitionsOf(s, first, t0.Add(time.Hour)), "only the status counts")
	s[0].Ready = metav1.ConditionTrue
	require.Equal(t, metav1.NewTime(t0.Add(time.Hour).Truncate(time.Second)), transitionsOf(s, first, t0.Add(time.Hour))["p/a/Ready"].at)
}

// After a restart, nothing is written unless a device changes and the API server lacks that change.
func TestWriterAfterRestart(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	stop := f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.MarkAttached("a")
	require.Eventually(t, func() bool { return f.api.Devices("c")[0].NetworkData != nil }, waitFor, tick)
	stop()
	before := f.api.Devices("c")
	restored := f.Row("a").With(func(r *tables.DRAAllocation) { r.Attachment = nil })
	f.Insert(restored)

	f.newWriter()
	f.writer.Observe(f.api.Claims["default/c"].DeepCopy(), []*tables.DRAAllocation{restored})
	_, writes := f.api.Counts()
	f.run()
	f.committed()
	f.MarkAttached("a") // the runtime reports that it is still attached
	// The markers are other claims, so one worker may finish a marker before another has started on this claim.
	require.Eventually(t, func() bool {
		unlock, err := f.writer.claims.lock(t.Context(), string(claim.UID))
		require.NoError(t, err)
		defer unlock()
		return f.writer.cached(claiminfo.Ref(claim)).wanted[0].IfName != ""
	}, waitFor, tick)
	f.committed()
	_, now := f.api.Counts()
	require.Equal(t, writes+2, now, "the two markers")
	require.Equal(t, before, f.api.Devices("c"))

	f.Insert(restored)
	require.Eventually(t, func() bool { return f.api.Devices("c")[0].NetworkData == nil }, waitFor, tick)
	require.Equal(t, "Prepared", condition(t, f.api.Devices("c")[0]).Reason)
}

// The Healthy condition is independent of Ready, and is written when the health changes. That also works after a
// restart, before the attachments are known.
func TestWriterHealth(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	faults := f.Faults
	set := func(row *tables.DeviceHealth) {
		txn := f.DB.WriteTxn(faults)
		defer txn.Commit()
		if len(row.Faults) > 0 {
			_, _, err := faults.Insert(txn, row)
			require.NoError(t, err)
		} else {
			_, _, err := faults.Delete(txn, row)
			require.NoError(t, err)
		}
	}
	says := func() (said string) {
		for _, c := range f.api.Devices("c")[0].Conditions {
			said += fmt.Sprintf("%s %s %s %s; ", c.Type, c.Status, c.Reason, c.Message)
		}
		return said
	}
	eventually := func(want string) {
		t.Helper()
		require.Eventually(t, func() bool { return says() == want }, waitFor, tick, "%s", want)
	}
	stop := f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.MarkAttached("a")
	eventually("Ready True Attached interface net1 is in the pod; Healthy True Healthy ; ")
	set(&tables.DeviceHealth{Device: "other", Faults: []tables.DeviceFault{{Fault: types.Fault{Cause: types.CauseNoCarrier}}}})
	set(&tables.DeviceHealth{Device: "a", Faults: []tables.DeviceFault{
		{Fault: types.Fault{Cause: types.CausePFDown, Message: "down"}}, {Fault: types.Fault{Cause: types.CauseSlowLink, Message: "slow"}},
	}})
	eventually("Ready True Attached interface net1 is in the pod; Healthy False PFDown down; slow; ")
	stop()

	// The restored devices have no attachments yet, and the device is healthy again.
	set(&tables.DeviceHealth{Device: "a"})
	restored := f.Row("a").With(func(r *tables.DRAAllocation) { r.Attachment = nil })
	f.Insert(restored)
	f.newWriter()
	f.writer.Observe(f.api.Claims["default/c"].DeepCopy(), []*tables.DRAAllocation{restored})
	f.run()
	eventually("Ready True Attached interface net1 is in the pod; Healthy True Healthy ; ")
}

// A claim that is gone, or that was recreated under its name, is not written.
func TestWriterClaimGone(t *testing.T) {
	for name, next := range map[string]func(*claimtest.API){
		"gone": func(a *claimtest.API) { delete(a.Claims, "default/c") },
		"recreated": func(a *claimtest.API) {
			c := newClaim("c")
			c.UID = "uid-next"
			a.Claims["default/c"] = c
		},
	} {
		t.Run(name, func(t *testing.T) {
			claim := newClaim("c", with("net", "a"))
			f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
			f.run()
			_, err := f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			f.api.Mu.Lock()
			next(f.api)
			f.api.Mu.Unlock()
			f.MarkAttached("a")
			f.committed()
			require.NoError(t, f.Unprepare(t.Context(), claim.UID))
			require.Eventually(t, func() bool {
				return !f.writer.knows(claim.UID) && len(f.writer.withdrawnClaims()) == 0
			}, waitFor, tick)
			require.Empty(t, f.log.String())
			if c := f.api.Claims["default/c"]; c != nil {
				require.Empty(t, c.Status.Devices)
			}
		})
	}
}

func TestWriterRetries(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	failures := 3
	f.api.SetFail(func(call, name string) error {
		if name != "c" || failures == 0 {
			return nil
		}
		failures--
		return apierrors.NewConflict(claimtest.ClaimsResource, name, errors.New("the object has been modified")) // not caused by a UID mismatch
	})
	f.MarkAttached("a")
	require.Eventually(t, func() bool { return f.api.Devices("c")[0].NetworkData != nil }, waitFor, tick)
	require.Equal(t, 1, f.log.Count("Claim status could not be written"), "once per cause")
}

// Missing RBAC permissions are logged once, and named in the error of Prepare.
func TestWriterForbidden(t *testing.T) {
	one, two := newClaim("one", with("net", "a")), newClaim("two", with("net", "b"))
	f := newWriterFixture(t, claimtest.NewAPI(one, two), "a", "b", "c")
	for _, claim := range []*resourceapi.ResourceClaim{one, two} {
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
	}
	f.api.SetFail(func(_, name string) error {
		if name == "marker" {
			return nil
		}
		return apierrors.NewForbidden(claimtest.ClaimsResource, name, errors.New("no such right"))
	})
	_, before := f.api.Counts()
	f.run()
	f.MarkAttached("a")
	f.MarkAttached("b")
	require.Eventually(t, func() bool { _, now := f.api.Counts(); return now == before+2 }, waitFor, tick)
	require.Eventually(t, func() bool { return f.log.Count("The API server refuses the claim's status") > 0 }, waitFor, tick)
	f.committed()
	require.Equal(t, 1, f.log.Count("The API server refuses the claim's status"))
	require.Contains(t, f.log.String(), "verbs patch and update on resourceclaims/status in resource.k8s.io")
	require.Contains(t, f.log.String(), "associated-node:patch and associated-node:update on resourceclaims/driver named networkdriver.cilium.io")
	_, now := f.api.Counts()
	require.Equal(t, before+3, now, "a refusal is not tried again soon")

	_, err := f.Prepare(t.Context(), newClaim("three", with("net", "c")))
	require.ErrorContains(t, err, "needs the verbs patch and update on resourceclaims/status")
	require.True(t, apierrors.IsForbidden(err))
}

// A pending or running removal of the status does not undo a later Prepare.
func TestWithdrawAndApplyInOrder(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.NoError(t, f.Unprepare(t.Context(), claim.UID))
	f.writer.Withdraw(claiminfo.Ref(claim)) // the writer is not running, so the removal stays pending
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.run()
	f.committed()
	require.Len(t, f.api.Devices("c"), 1)

	require.NoError(t, f.Unprepare(t.Context(), claim.UID))
	release := make(chan struct{})
	f.api.Mu.Lock()
	f.api.Block = release
	f.api.Mu.Unlock()
	f.writer.Withdraw(claiminfo.Ref(claim))
	require.Eventually(t, func() bool { return len(f.writer.withdrawnClaims()) == 0 }, waitFor, tick) // it is being written
	done := make(chan error)
	go func() {
		_, err := f.Prepare(context.Background(), claim)
		done <- err
	}()
	require.Eventually(t, func() bool { vlan, set := f.Host.VLAN("a"); return set && vlan == 0 }, waitFor, tick)
	close(release)
	require.NoError(t, <-done)
	f.committed()
	require.Len(t, f.api.Devices("c"), 1)
	require.Equal(t, "Prepared", f.Row("a").Summary())
}

func (w *Writer) knows(claim kubetypes.UID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written[claim] != nil
}

func (w *Writer) withdrawnClaims() map[kubetypes.UID]tables.ClaimRef {
	w.mu.Lock()
	defer w.mu.Unlock()
	copied := map[kubetypes.UID]tables.ClaimRef{}
	for uid, claim := range w.withdrawn {
		copied[uid] = claim
	}
	return copied
}

// A Prepare whose status write fails leaves no entry behind, even if the server stored the write.
func TestWithdrawAfterFailedApply(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.committed()
	// Simulate a call that saw the write fail.
	txn := f.DB.WriteTxn(f.Allocations)
	_, _, err = f.Allocations.Delete(txn, f.Row("a"))
	require.NoError(t, err)
	txn.Commit()
	failed := false
	f.api.SetFail(func(call, name string) error {
		if name == "c" && !failed {
			failed = true
			return apierrors.NewInternalError(errors.New("etcd"))
		}
		return nil
	})
	_, err = f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, "etcd")
	require.Eventually(t, func() bool { return len(f.api.Devices("c")) == 0 }, waitFor, tick)
	require.Empty(t, f.Host.VLANs)
}

// After Unprepare, the writer removes the claim's entries, unless Kubernetes is about to. It keeps no state for an
// unprepared or deleted claim.
func TestUnprepareLeavesNoRecord(t *testing.T) {
	for name, tt := range map[string]struct {
		generated, deleted bool
		writes             int
	}{
		"named claim":     {writes: 2},
		"deleted claim":   {deleted: true, writes: 2},
		"generated claim": {generated: true, writes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			claim := newClaim("c", with("net", "a"))
			claim.ResourceVersion = "1"
			if tt.generated {
				claim.OwnerReferences = []metav1.OwnerReference{{UID: claim.Status.ReservedFor[0].UID, Controller: new(true)}}
			}
			f := newWriterFixture(t, claimtest.NewAPI(claim.DeepCopy()), "a")
			f.Manager.Status = f.writer
			_, err := f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			if tt.deleted {
				clear(f.api.Claims)
			}
			require.NoError(t, f.Unprepare(t.Context(), claim.UID))
			require.NoError(t, f.writer.reconcile(t.Context(), claiminfo.Ref(claim)))
			_, writes := f.api.Counts()
			require.Equal(t, tt.writes, writes)
			if !tt.deleted && !tt.generated {
				require.Empty(t, f.api.Devices("c"))
			}
			require.Empty(t, f.writer.written)
			require.Empty(t, f.writer.withdrawn)
			require.Empty(t, f.writer.ending)
			require.Nil(t, f.writer.Cache.get(claim.UID))
		})
	}
}

// Claims that wait for a stuck API server do not keep the writer from stopping.
func TestWriterStops(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.api.Mu.Lock()
	f.api.Block = make(chan struct{})
	f.api.Mu.Unlock()
	stop := f.run()
	f.MarkAttached("a")
	stop()
	f.writer.Withdraw(claiminfo.Ref(claim)) // late calls are harmless
}

// A claim that is deleted while the API server is unreachable leaves nothing behind in the writer.
func TestWriterForgetsFailuresOfDeletedClaim(t *testing.T) {
	f := newWriterFixture(t, claimtest.NewAPI())
	reported := func() int {
		f.writer.mu.Lock()
		defer f.writer.mu.Unlock()
		return len(f.writer.reported)
	}
	f.api.SetFail(func(string, string) error { return errors.New("connection refused") })
	f.run()
	f.writer.Withdraw(claiminfo.Ref(newClaim("c")))
	require.Eventually(t, func() bool { return reported() == 1 }, waitFor, tick)
	f.api.SetFail(nil)
	require.Eventually(t, func() bool { return reported() == 0 }, waitFor, tick)
}

// IsHeld reports whether the claim in the API server still holds the device.
func TestIsHeld(t *testing.T) {
	gone := newClaim("c", forPod("p"), with("net", "a"))
	gone.Status.Allocation = nil
	other := newClaim("c", forPod("p"), with("net", "a"))
	other.UID = "uid-2"
	idle := newClaim("c", forPod("p"), with("net", "a"))
	idle.Status.ReservedFor = nil
	for name, tt := range map[string]struct {
		api  *claimtest.API
		want bool
	}{
		"held":                 {claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "a"))), true},
		"another pod's":        {claimtest.NewAPI(newClaim("c", forPod("q"), with("net", "a"))), true},
		"gone":                 {claimtest.NewAPI(), false},
		"another of that name": {claimtest.NewAPI(other), false},
		"deallocated":          {claimtest.NewAPI(gone), false},
		"another device":       {claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "b"))), false},
		"reserved for nobody":  {claimtest.NewAPI(idle), false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWriter(t, WriterParams{Client: statusClient{tt.api}, DriverName: testDriver, NodeName: testNode})
			held, err := w.IsHeld(t.Context(), claimtest.PreparedRow("a"))
			require.NoError(t, err)
			require.Equal(t, tt.want, held)
			tt.api.Fail = func(string, string) error { return errors.New("connection refused") }
			_, err = w.IsHeld(t.Context(), claimtest.PreparedRow("a"))
			require.ErrorContains(t, err, "connection refused")
		})
	}
}
