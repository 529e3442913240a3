// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const waitFor, tick = 10 * time.Second, time.Millisecond

func TestPrepare(t *testing.T) {
	f := newFixture(t, "a", "b")
	result, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), with("alt/fast", "b"), fromClaim(`{"podIfName":"net1","vlan":5}`, "net")))
	require.NoError(t, err)
	require.Equal(t, admission.Result{Devices: []admission.PreparedDevice{
		{Request: "net", Pool: "node-1/pool", Device: "a"},
		{Request: "alt/fast", Pool: "node-1/pool", Device: "b"},
	}}, result)
	require.Equal(t, []string{"setup a", "setup b"}, f.Host.TakeCalls())
	require.Equal(t, []string{"a", "b"}, f.Status.Applied["uid-c"])
	require.Empty(t, f.Status.TakeWithdrawn())
	require.Equal(t, &tables.DRAAllocation{
		DeviceName: "a", Manager: types.DeviceManagerTypeSRIOV,
		PreparedDevice: &claimtest.FakeDevice{Host: f.Host, Name: "a", Found: true},
		Pool:           "pool", PodUID: "uid-pod-c", ClaimUID: "uid-c", Config: types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)},
		ClaimNamespace: "default", ClaimName: "c", PodName: "pod-c", Request: "net",
	}, f.Row("a"))
	require.Len(t, f.Rows(), 2)
	require.InDelta(t, 1, testutil.ToFloat64(f.Metrics.calls.WithLabelValues("prepare", "success")), 0)
}

// A prepared device must not appear in the table before the claim status is written.
func TestPrepareWritesStatusBeforeRows(t *testing.T) {
	f := newFixture(t, "a")
	during := -1
	f.Status.OnApply = func() { during = len(f.Rows()) }
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a")))
	require.NoError(t, err)
	require.Equal(t, 0, during)
}

func TestPrepareRefuses(t *testing.T) {
	const ofGroup = `all of whose pods share it, and a network device can only be given to one pod; to fix it: ` +
		`take it out of spec.resourceClaims of the PodGroup, and use a ResourceClaimTemplate in each pod instead`
	tests := []struct {
		name      string
		claim     *resourceapi.ResourceClaim
		err       string
		permanent bool
	}{
		{name: "not allocated", claim: newClaim("c", func(c *resourceapi.ResourceClaim) { c.Status.Allocation = nil }),
			err: `the claim is not allocated`},
		{name: "not reserved", claim: newClaim("c", with("net", "a"), func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor = nil }),
			err: `the claim is not reserved for a pod`},
		{name: "no pod", claim: newClaim("c", with("net", "a"), func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor = nil },
			alsoFor(resourceapi.ResourceClaimConsumerReference{APIGroup: "scheduling.k8s.io", Resource: "podgroups", Name: "g"})),
			err: `the claim is reserved for PodGroup "g", ` + ofGroup, permanent: true},
		{name: "a pod, and a group beside it", claim: newClaim("c", with("net", "a"),
			alsoFor(resourceapi.ResourceClaimConsumerReference{APIGroup: "scheduling.k8s.io", Resource: "podgroups", Name: "g"})),
			err: `the claim is reserved for PodGroup "g", ` + ofGroup, permanent: true},
		{name: "resource pods of another group", claim: newClaim("c", with("net", "a"), func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor[0].APIGroup = "x.io" }),
			err: `the claim is reserved for pods.x.io "pod-c", a network device can only be given to a pod`, permanent: true},
		{name: "nothing of ours", claim: newClaim("c", withResult(resourceapi.DeviceRequestAllocationResult{Request: "gpu", Driver: "gpu.example.com", Pool: testNode + "/pool", Device: "a"})),
			err: `the claim has no device of driver networkdriver.cilium.io`, permanent: true},
		{name: "another node", claim: newClaim("c", with("x", "b"), withResult(resourceapi.DeviceRequestAllocationResult{Request: "net", Driver: testDriver, Pool: "node-10/pool", Device: "a"})),
			err: `request "net": device a is in pool node-10/pool, which is not a pool of this node, node-1`, permanent: true},
		{name: "pool without node", claim: newClaim("c", withResult(resourceapi.DeviceRequestAllocationResult{Request: "net", Driver: testDriver, Pool: "node-1", Device: "a"})),
			err: `request "net": device a is in pool node-1, which is not a pool of this node, node-1`, permanent: true},
		{name: "adminAccess", claim: newClaim("c", with("x", "b"), withResult(resourceapi.DeviceRequestAllocationResult{Request: "admin", Driver: testDriver, Pool: testNode + "/pool", Device: "a", AdminAccess: ptr.To(true)})),
			err: `request "admin": adminAccess to device a is not supported: a network device is given to one pod or not at all`, permanent: true},
		{name: "share", claim: newClaim("c", withResult(resourceapi.DeviceRequestAllocationResult{Request: "net", Driver: testDriver, Pool: testNode + "/pool", Device: "a", ShareID: ptr.To(kubetypes.UID("s"))})),
			err: `request "net": device a was allocated as a share, but cannot be shared`, permanent: true},
		{name: "device gone", claim: newClaim("c", with("x", "b"), with("net", "zz")),
			err: `request "net": device zz is gone: the node has no usable device of this name`},
		{name: "parameters of the second request", claim: newClaim("c", with("x", "b"), with("net", "a"), fromClaim(`{"vlan":4095}`, "net")),
			err: `request "net": parameters: vlan: 4095 is not in 0..4094`, permanent: true},
		{name: "vlan on a dummy", claim: newClaim("c", with("x", "b"), with("net", "dummy0"), fromClaim(`{"vlan":7}`, "net")),
			err: `request "net": device dummy0: parameters: vlan: a dummy device has no VLAN filter`, permanent: true},
		{name: "reserved name", claim: newClaim("c", with("net", "dummy0"), fromClaim(`{"podIfName":"lo"}`)),
			err: `request "net": parameters: podIfName: "lo" is reserved: every pod has it`, permanent: true},
		{name: "one name for two requests", claim: newClaim("c", with("x", "b"), with("net", "a"), fromClaim(`{"podIfName":"net1"}`)),
			err: `request "net": podIfName: "net1" is also the interface name of request "x"`, permanent: true},
		{name: "one name for two devices of a request", claim: newClaim("c", with("net", "a"), with("net", "b"), fromClaim(`{"podIfName":"net1"}`)),
			err: `request "net": podIfName: "net1" would name two devices of this one request; to fix it: use one request and one podIfName for each device`, permanent: true},
		{name: "podIfName that another device keeps", claim: newClaim("c", with("x", "kernel"), with("net", "a"), fromClaim(`{"podIfName":"ens1v0"}`, "net")),
			err: `request "net": podIfName: "ens1v0" is also the interface name of request "x"`, permanent: true},
		{name: "own name that every pod has", claim: newClaim("c", with("x", "b"), with("net", "first")),
			err: `request "net": device first: parameters: podIfName is needed, since the interface's own name cannot be kept: "eth0" is reserved: every pod has it`, permanent: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, "a", "b", "dummy0")
			f.AddDevice(&claimtest.FakeDevice{Name: "first", Kernel: "eth0"})
			f.AddDevice(&claimtest.FakeDevice{Name: "kernel", Kernel: "ens1v0"})
			_, err := f.Prepare(t.Context(), tt.claim)
			want := "prepare claim default/c: " + tt.err
			result := "error"
			if tt.permanent {
				want += " (permanent: trying again does not help)"
				result = "invalid"
			}
			require.EqualError(t, err, want)
			require.Equal(t, tt.permanent, admission.IsPermanent(err))
			require.Empty(t, f.Host.TakeCalls(), "nothing may be touched")
			require.Empty(t, f.Rows())
			require.Empty(t, f.Status.Applied)
			require.InDelta(t, 1, testutil.ToFloat64(f.Metrics.calls.WithLabelValues("prepare", result)), 0)

			_, err = f.Prepare(t.Context(), newClaim("d", with("net", "a"), with("x", "b"), fromClaim(`{"podIfName":"net1"}`, "x")))
			require.NoError(t, err, "the refusal must not hold anything")
		})
	}
}

// An allocation may set adminAccess to false explicitly.
func TestPrepareWithoutAdminAccess(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "a"))
	claim.Status.Allocation.Devices.Results[0].AdminAccess = ptr.To(false)
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
}

func TestPrepareRefusesNameOfAnotherClaimOfThePod(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	_, err := f.Prepare(t.Context(), newClaim("one", forPod("p"), with("net", "a"), fromClaim(`{"podIfName":"net1"}`)))
	require.NoError(t, err)
	f.Host.TakeCalls()
	_, err = f.Prepare(t.Context(), newClaim("two", forPod("p"), with("req", "b"), fromClaim(`{"podIfName":"net1"}`)))
	require.ErrorContains(t, err, `prepare claim default/two: request "req": podIfName: "net1" is already used by request "net" of claim default/one in the same pod`)
	require.Empty(t, f.Host.TakeCalls())
	_, err = f.Prepare(t.Context(), newClaim("two", forPod("p"), with("req", "b"), fromClaim(`{"podIfName":"net2"}`)))
	require.NoError(t, err)
	_, err = f.Prepare(t.Context(), newClaim("three", forPod("q"), with("req", "c"), fromClaim(`{"podIfName":"net1"}`)))
	require.NoError(t, err, "another pod may use the name")
}

// The next claim does not get the device of a force-deleted pod until the device has returned to the host network
// namespace. A late or repeated Unprepare of the old claim does not affect the new holder.
func TestPrepareDeviceStillHeld(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("old", with("net", "a")))
	require.NoError(t, err)
	f.MarkAttached("a")
	next := newClaim("new", with("net", "a"), func(c *resourceapi.ResourceClaim) {
		c.Status.Allocation.Devices.Results[0].Pool = testNode + "/otherpool" // the device counts, not its pool
	})
	f.Host.TakeCalls()
	_, err = f.Prepare(t.Context(), next)
	require.EqualError(t, err, `prepare claim default/new: request "net": device a is still held by claim default/old (uid uid-old) of pod default/pod-old (uid uid-pod-old)`)
	require.Empty(t, f.Host.TakeCalls())
	require.Len(t, f.Rows(), 1)

	f.Host.Fail["free a"] = errors.New("busy")
	require.Error(t, f.Unprepare(t.Context(), "uid-old"))
	_, err = f.Prepare(t.Context(), next)
	require.ErrorContains(t, err, `(uid uid-pod-old), and cannot be released: free device a: busy`)
	clear(f.Host.Fail)

	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	f.Networks.Pools["a"] = "otherpool"
	_, err = f.Prepare(t.Context(), next)
	require.NoError(t, err)
	f.Host.TakeCalls()
	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	require.Empty(t, f.Host.TakeCalls())
	require.Equal(t, kubetypes.UID("uid-new"), f.Row("a").ClaimUID)
}

// If a pool's filter changes after the scheduler chose a device, the device may now be in a pool for other tenants.
func TestPrepareDeviceThatLeftItsPool(t *testing.T) {
	for _, tt := range []struct{ pool, now string }{{"", "it is in none now"}, {"other", "it is in pool other now"}} {
		t.Run(tt.now, func(t *testing.T) {
			f := newFixture(t, "a", "b")
			claim := newClaim("c", with("x", "b"), with("net", "a"))
			f.Networks.Pools["a"] = tt.pool
			_, err := f.Prepare(t.Context(), claim)
			require.EqualError(t, err, `prepare claim default/c: request "net": device a is not in pool pool any more, which it was allocated from, `+tt.now+
				`; to fix it: make the pool's filter match it again, or delete the pod to get another device`)
			require.Empty(t, f.Host.TakeCalls(), "nothing may be touched")
			require.Empty(t, f.Rows())

			delete(f.Networks.Pools, "a")
			_, err = f.Prepare(t.Context(), claim)
			require.NoError(t, err, "the refusal is not permanent")

			// A prepared device stays in its pool: for its pod, for a retry after a failure, and for the claim's next
			// pod.
			f.Networks.Pools["a"] = tt.pool
			f.Host.TakeCalls()
			_, err = f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			require.Empty(t, f.Host.TakeCalls())
			f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Error = "test" }))
			_, err = f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, []string{"setup a"}, f.Host.TakeCalls())
			_, err = f.Prepare(t.Context(), newClaim("c", with("x", "b"), with("net", "a"), forPod("next")))
			require.NoError(t, err)
			require.Equal(t, kubetypes.UID("uid-next"), f.Row("a").PodUID)
		})
	}
}

func TestPrepareIsIdempotent(t *testing.T) {
	f := newFixture(t, "a", "b")
	claim := newClaim("c", with("net", "a"), with("x", "b"), fromClaim(`{"podIfName":"net1"}`, "net"))
	first, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.MarkAttached("a")
	before := f.Rows()
	f.Host.TakeCalls()
	f.Status.Applied = nil
	txn := f.DB.WriteTxn(f.Devices)
	require.NoError(t, f.Devices.DeleteAll(txn)) // devices in a pod need not be in the inventory
	txn.Commit()
	for range 3 {
		again, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
		require.Equal(t, first, again)
	}
	require.Empty(t, f.Host.TakeCalls())
	require.Empty(t, f.Status.Applied)
	require.Equal(t, before, f.Rows())
}

// Half of the claim is prepared, as after a restart that could restore only one of the records.
func TestPrepareTheRest(t *testing.T) {
	f := newFixture(t, "a", "b")
	claim := newClaim("c", with("net", "a"), with("x", "b"))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	a := f.Row("a")
	txn := f.DB.WriteTxn(f.Allocations)
	_, _, err = f.Allocations.Delete(txn, f.Row("b"))
	require.NoError(t, err)
	txn.Commit()
	f.Host.TakeCalls()

	f.Host.Fail["setup b"] = errors.New("no")
	_, err = f.Prepare(t.Context(), claim)
	require.Error(t, err)
	require.Equal(t, []string{"setup b"}, f.Host.TakeCalls(), "what an earlier call prepared is not rolled back")
	require.Equal(t, []*tables.DRAAllocation{a}, f.Rows())

	delete(f.Host.Fail, "setup b")
	result, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Len(t, result.Devices, 2)
	require.Equal(t, []string{"setup b"}, f.Host.TakeCalls())
	require.Equal(t, []string{"a", "b"}, f.Status.Applied["uid-c"], "the status is written for all devices of the claim")
	require.Same(t, a, f.Row("a"))
	require.Len(t, f.Rows(), 2)
}

func TestPrepareRollsBack(t *testing.T) {
	boom := errors.New("boom")
	tests := []struct {
		name      string
		fail      []string // calls
		status    error
		err       string
		calls     []string
		kept      []string // devices whose rows stay
		withdrawn bool
	}{
		{name: "first setup", fail: []string{"setup a"}, calls: []string{"setup a", "setup b", "setup c", "free c", "free b"},
			err: `request "ra": set up device a: boom`},
		{name: "third setup", fail: []string{"setup c"}, calls: []string{"setup a", "setup b", "setup c", "free b", "free a"},
			err: `request "rc": set up device c: boom`},
		{name: "status", status: boom, calls: []string{"setup a", "setup b", "setup c", "free c", "free b", "free a"}, withdrawn: true,
			err: `record the devices in the claim's status: boom`},
		{name: "setup and then a rollback", fail: []string{"setup c", "free b"}, kept: []string{"b"},
			calls: []string{"setup a", "setup b", "setup c", "free b", "free a"},
			err:   `request "rc": set up device c: boom; releasing device b failed too: boom`},
		{name: "status and then all rollbacks", fail: []string{"free a", "free b", "free c"}, status: boom, kept: []string{"a", "b", "c"}, withdrawn: true,
			calls: []string{"setup a", "setup b", "setup c", "free c", "free b", "free a"},
			err: `record the devices in the claim's status: boom; releasing device c failed too: boom; ` +
				`releasing device b failed too: boom; releasing device a failed too: boom`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, "a", "b", "c")
			claim := newClaim("x", with("ra", "a"), with("rb", "b"), with("rc", "c"), fromClaim(`{"vlan":9}`))
			for _, call := range tt.fail {
				f.Host.Fail[call] = boom
			}
			f.Status.Fail = tt.status
			_, err := f.Prepare(t.Context(), claim)
			require.EqualError(t, err, "prepare claim default/x: "+tt.err)
			require.ErrorIs(t, err, boom)
			require.False(t, admission.IsPermanent(err))
			require.Equal(t, tt.calls, f.Host.TakeCalls())
			var kept []string
			for _, row := range f.Rows() {
				kept = append(kept, row.DeviceName)
				require.Equal(t, "Failed", row.Summary())
				require.Equal(t, "reason Failed: roll back a failed prepare: boom", row.Error)
				require.True(t, row.PreparedDevice.(*claimtest.FakeDevice).Found,
					"the row must know how to free the device")
			}
			require.Equal(t, tt.kept, kept)
			require.Equal(t, tt.withdrawn, len(f.Status.TakeWithdrawn()) > 0)
			for _, device := range []string{"a", "b", "c"} {
				_, set := f.Host.VLAN(device)
				require.Equal(t, len(kept) > 0 && (device == "b" || len(kept) == 3), set, "device %s", device)
			}
			if len(kept) > 0 {
				_, err := f.Prepare(t.Context(), newClaim("y", with("r", "b")))
				require.ErrorContains(t, err, "still held by claim default/x")
				f.Host.TakeCalls()
			}

			// The next attempt starts from a clean state and succeeds.
			clear(f.Host.Fail)
			f.Status.Fail = nil
			result, err := f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			require.Len(t, result.Devices, 3)
			require.Equal(t, []string{"setup a", "setup b", "setup c"}, f.Host.TakeCalls())
			for _, row := range f.Rows() {
				require.Equal(t, "Prepared", row.Summary())
			}
		})
	}
}

// A slow device does not delay the next one, and Prepare rolls back even if kubelet has cancelled the call.
func TestPrepareRollsBackAfterCancellation(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.Host.Block["setup a"] = make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		_, err := f.Prepare(ctx, newClaim("c", with("ra", "a"), with("rb", "b")))
		done <- err
	}()
	require.Eventually(t, f.Host.Seen("setup a"), waitFor, tick)
	require.Eventually(t, f.Host.Seen("setup b"), waitFor, tick)
	cancel()
	require.ErrorIs(t, <-done, context.Canceled)
	require.Equal(t, []string{"setup a", "setup b", "free b"}, f.Host.TakeCalls())
	require.False(t, f.Host.FreeCancelled, "Free must get a context that has not ended")
	require.Empty(t, f.Rows())
}

// A rollback that hangs times out, and its device stays with the claim.
func TestPrepareRollbackIsBounded(t *testing.T) {
	f := newFixture(t, "a")
	f.Host.Timeout = time.Millisecond
	f.Host.Block["free a"] = make(chan struct{})
	f.Status.Fail = errors.New("boom")
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a")))
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Equal(t, "Failed", f.Row("a").Summary())
}

// A device that failed to attach is set up again. If the status write then fails, the device is rolled back completely.
func TestPrepareRepairsFailedRow(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "a"), fromClaim(`{"vlan":3}`))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	failed := f.Row("a").With(func(r *tables.DRAAllocation) { r.Error = "attach: no" })
	f.Insert(failed)
	f.Host.TakeCalls()

	f.Host.Fail["setup a"] = errors.New("no")
	_, err = f.Prepare(t.Context(), claim)
	require.Error(t, err)
	require.Equal(t, []*tables.DRAAllocation{failed}, f.Rows())

	clear(f.Host.Fail)
	f.Status.Fail = errors.New("no")
	f.Host.TakeCalls()
	_, err = f.Prepare(t.Context(), claim)
	require.Error(t, err)
	require.Equal(t, []string{"setup a", "free a"}, f.Host.TakeCalls())
	require.Empty(t, f.Rows())
	require.NotEmpty(t, f.Status.TakeWithdrawn(), "its record must go too")

	f.Status.Fail = nil
	f.Insert(failed)
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "Prepared", f.Row("a").Summary())
	require.Equal(t, []string{"setup a"}, f.Host.TakeCalls())

	// The same after an Unprepare that failed before it got to the device.
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) }))
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.False(t, f.Row("a").State.Releasing())
	require.Equal(t, []string{"setup a"}, f.Host.TakeCalls())

	// A device that is in the pod is not touched, and is no longer marked for release.
	f.MarkAttached("a")
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) }))
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, "Attached", f.Row("a").Summary())
	require.Empty(t, f.Host.TakeCalls())

	// Prepare leaves an error on an attached link to the NRI hooks.
	f.MarkAttached("a")
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Error = "detach: no" }))
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Empty(t, f.Host.TakeCalls())
}

// A device without a link is in no network namespace. It belongs to the former pod for as long as that pod has a
// sandbox, even if no attachment is recorded.
func TestPrepareLinklessOfAnEarlierPod(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", forPod("first"), with("net", "a")))
	require.NoError(t, err)
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) {
		dev := *r.PreparedDevice.(*claimtest.FakeDevice)
		r.PreparedDevice = &dev
		dev.NoLink = true
	}))
	f.Host.StartSandbox("first", "s1")
	f.Host.TakeCalls()
	second := newClaim("c", forPod("second"), with("net", "a"))
	_, err = f.Prepare(t.Context(), second)
	require.ErrorContains(t, err, "device a is still in pod default/first (uid uid-first)")
	require.Empty(t, f.Host.TakeCalls())
	f.Host.StopSandbox("s1")
	_, err = f.Prepare(t.Context(), second)
	require.NoError(t, err)
	require.Equal(t, kubetypes.UID("uid-second"), f.Row("a").PodUID)
}

// A VFIO device needs the gate hook, which checks the IOMMU group number when a container starts.
func TestPrepareNeedsTheHook(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "a"), fromClaim(`{"driver": "vfio-pci"}`))
	f.Admission.Unhooked = true
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, `request "net": device a: parameters: driver: vfio-pci needs the gate hook, which is off on this node`)
	require.Empty(t, f.Host.TakeCalls())
	f.Admission.Unhooked = false
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
}

// A claim that outlives its pod is prepared again for the next pod, but only after the device has left the first pod.
func TestPrepareClaimOfAnEarlierPod(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", forPod("first"), with("net", "a"), fromClaim(`{"vlan":4}`)))
	require.NoError(t, err)
	f.MarkAttached("a")
	f.Host.TakeCalls()
	second := newClaim("c", forPod("second"), with("net", "a"), fromClaim(`{"vlan":4}`))
	_, err = f.Prepare(t.Context(), second)
	require.EqualError(t, err, `prepare claim default/c: device a is still in pod default/first (uid uid-first), which had this claim before pod second (uid uid-second)`)
	require.Empty(t, f.Host.TakeCalls())

	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	f.Host.Fail["return a"] = errors.New("no")
	_, err = f.Prepare(t.Context(), second)
	require.ErrorContains(t, err, "release the devices that pod default/first (uid uid-first) had from this claim: bring device a back from pod default/first: no")
	require.Equal(t, []string{"return a"}, f.Host.TakeCalls())
	require.Equal(t, "Failed", f.Row("a").Summary())
	require.NotEmpty(t, f.Status.TakeWithdrawn())

	clear(f.Host.Fail)
	_, err = f.Prepare(t.Context(), second)
	require.NoError(t, err)
	require.Equal(t, []string{"return a", "free a", "setup a"}, f.Host.TakeCalls())
	require.Equal(t, kubetypes.UID("uid-second"), f.Row("a").PodUID)
	require.Equal(t, "Prepared", f.Row("a").Summary())
	require.Len(t, f.Rows(), 1)
}

// Prepare ignores the results and parameters of other drivers in the same claim.
func TestPrepareWithAnotherDriver(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", withResult(resourceapi.DeviceRequestAllocationResult{Request: "gpu", Driver: "gpu.example.com", Pool: "other", Device: "gpu-0"}),
		with("net", "a"), claimtest.WithConfig(resourceapi.AllocationConfigSourceClaim, "gpu.example.com", `garbage`, nil))
	result, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, []admission.PreparedDevice{{Request: "net", Pool: "node-1/pool", Device: "a"}}, result.Devices)
}
