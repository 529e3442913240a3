// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"iter"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// The next claim of a device waits until the force-deleted previous pod has terminated. The wait has a timeout, and
// ignores the claim's own devices and unrelated devices.
func TestAwaitDevices(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.Admission.HolderTimeout = time.Hour
	log := &testenv.LogBuffer{}
	f.Admission.Logger = slog.New(slog.NewTextHandler(log, nil))
	old, next := newClaim("old", with("net", "a")), newClaim("next", with("net", "a"))
	for _, claim := range []*resourceapi.ResourceClaim{old, newClaim("other", with("net", "b"))} {
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
	}
	f.Admission.AwaitDevices(t.Context(), old)
	f.Admission.AwaitDevices(t.Context(), newClaim("foreign", withResult(resourceapi.DeviceRequestAllocationResult{
		Request: "net", Driver: testDriver, Pool: "node-2/pool", Device: "c",
	})))

	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Admission.AwaitDevices(t.Context(), next)
	}()
	require.Eventually(t, func() bool {
		return log.Count("Waiting for a device that another claim still holds", "device=a", "claim=default/next", "holder=default/old") == 1
	}, waitFor, tick)
	f.MarkAttached("a") // a change that does not free it
	select {
	case <-done:
		t.Fatal("the device is still held")
	case <-time.After(10 * tick):
	}
	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	<-done
	_, err := f.Prepare(t.Context(), next)
	require.NoError(t, err)

	f.Admission.HolderTimeout = time.Millisecond
	f.Admission.AwaitDevices(t.Context(), newClaim("late", with("net", "b")))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	f.Admission.HolderTimeout = time.Hour
	f.Admission.AwaitDevices(ended, newClaim("late", with("net", "b")))
	f.Admission.AwaitDevices(t.Context(), newClaim("admin", with("net", "b"), func(c *resourceapi.ResourceClaim) {
		c.Status.Allocation.Devices.Results[0].AdminAccess = ptr.To(true)
	}))
}

// namedPool is a pool whose filter matches one interface name.
type namedPool struct{ admission.Pools }

func (namedPool) Of(device *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string {
	for row := range rows {
		return row.Pool
	}
	if device.Dev.KernelIfName() == "ens1f0v0" {
		return "pool"
	}
	return ""
}

// After a boot, a VF briefly has a name that the pool's filter does not match.
func TestAwaitDevicesThatComeIntoTheirPool(t *testing.T) {
	f := newFixture(t, "a")
	f.Admission.HolderTimeout = time.Hour
	log := &testenv.LogBuffer{}
	f.Admission.Logger = slog.New(slog.NewTextHandler(log, nil))
	f.Admission.Pools = namedPool{f.Admission.Pools}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Admission.AwaitDevices(t.Context(), newClaim("c", with("net", "a")))
	}()
	require.Eventually(t, func() bool {
		return log.Count("Waiting for a device that is not in its pool yet", "device=a", "claim=default/c") == 1
	}, waitFor, tick)
	f.AddDevice(&claimtest.FakeDevice{Name: "a", Kernel: "ens1f0v0"})
	<-done
}

// After a boot, kubelet asks for devices that are still being created. A prepared device need not be in the inventory.
func TestAwaitDevicesThatAreBeingCreated(t *testing.T) {
	f := newFixture(t, "a")
	f.Admission.HolderTimeout = time.Hour
	log := &testenv.LogBuffer{}
	f.Admission.Logger = slog.New(slog.NewTextHandler(log, nil))
	claim := newClaim("c", with("net", "a"), with("more", "b"))
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Admission.AwaitDevices(t.Context(), claim)
	}()
	require.Eventually(t, func() bool {
		return log.Count("Waiting for a device that is not in its pool yet", "device=b", "claim=default/c") == 1
	}, waitFor, tick)
	f.AddDevice(&claimtest.FakeDevice{Name: "b"})
	<-done
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)

	txn := f.DB.WriteTxn(f.Devices)
	require.NoError(t, f.Devices.DeleteAll(txn))
	txn.Commit()
	f.Admission.AwaitDevices(t.Context(), claim)
}

// Prepare also waits if all shares of a device are taken, although the scheduler gives the reallocated share a new ID.
func TestAwaitShare(t *testing.T) {
	f := newFixture(t)
	f.addShared("nic", 2)
	f.Admission.HolderTimeout = time.Hour
	log := &testenv.LogBuffer{}
	f.Admission.Logger = slog.New(slog.NewTextHandler(log, nil))
	old := newClaim("old", withShare("net", "nic", share1))
	next := newClaim("next", withShare("net", "nic", share3))
	for _, claim := range []*resourceapi.ResourceClaim{old, newClaim("other", withShare("net", "nic", share2)), old} {
		f.Admission.AwaitDevices(t.Context(), claim)
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
	}

	prepared := make(chan error, 1)
	go func() {
		f.Admission.AwaitDevices(t.Context(), next)
		_, err := f.Prepare(t.Context(), next)
		prepared <- err
	}()
	require.Eventually(t, func() bool {
		return len(prepared) > 0 || log.Count("Waiting for a share of a device", "device=nic", "claim=default/next") == 1
	}, waitFor, tick)
	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	require.NoError(t, <-prepared)
}

// Driver rebinds can make a release outlast the usual wait.
func TestAwaitSlowRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const release = 25 * time.Second
		f := newFixture(t, "a")
		_, err := f.Prepare(t.Context(), newClaim("old", with("net", "a")))
		require.NoError(t, err)
		held, err := f.Executor.Lock(t.Context(), "uid-old")
		require.NoError(t, err)
		require.NoError(t, held.Restore(held.Rows()[0].With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) })))
		held.Unlock()
		time.AfterFunc(release, func() { _ = f.Unprepare(t.Context(), "uid-old") })
		ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
		defer cancel()
		start := time.Now()
		f.Admission.AwaitDevices(ctx, newClaim("next", with("net", "a")))
		require.Equal(t, release, time.Since(start))
	})
}
