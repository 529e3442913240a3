// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A failed release is retried, unless the address has been allocated again in the meantime.
func TestReleaseIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		ctx, end := n.start(t)
		defer end()
		s := subnet(t, "192.0.2.0/31", "")
		a, err := n.Allocate(ctx, rowFor("a", s), n.save)
		require.NoError(t, err)
		b, err := n.Allocate(ctx, rowFor("b", s), n.save)
		require.NoError(t, err)
		objects.answers(func(call string, _ bool) error {
			if strings.HasPrefix(call, "delete") {
				return errors.New("unreachable")
			}
			return nil
		})
		n.Release(ctx, a)
		n.remove(a)
		n.Release(ctx, b)
		n.remove(b)
		_, err = n.Allocate(ctx, rowFor("b", s), n.save)
		require.ErrorContains(t, err, "from an earlier attempt", "the old object still exists and may yet be deleted")
		time.Sleep(3 * time.Minute)
		require.Len(t, objects.names(), 2)
		objects.answers(nil)
		b, err = n.Allocate(ctx, rowFor("b", s), n.save)
		require.NoError(t, err)
		time.Sleep(2 * time.Minute)
		require.Equal(t, []string{"storage." + b.Config.Joined.Addresses[0].Addr().String()}, objects.names())
	})
}

// The API server creates an object without answering, and the failed Prepare cannot update the journal. The address is
// released as soon as the journal entry is gone.
func TestUnansweredCreateIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		ctx, end := n.start(t)
		defer end()
		unreachable := errors.New("unreachable")
		objects.answers(func(call string, done bool) error {
			if done && strings.HasPrefix(call, "create") {
				return unreachable
			}
			return nil
		})
		row := rowFor("a", subnet(t, "192.0.2.7/32", ""))
		_, err := n.Allocate(ctx, row, n.save)
		require.ErrorIs(t, err, unreachable)
		objects.answers(nil)
		time.Sleep(20 * time.Minute)
		require.Len(t, objects.names(), 1, "the journal still lists the address")
		n.remove(row)
		time.Sleep(2 * time.Minute)
		require.Empty(t, objects.names())
	})
}

// A failed Prepare can neither release the address nor remove the journal entry. The address is released soon after the
// entry is gone, for example because another claim gets the device.
func TestReleaseAfterJournalEntryIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		ctx, end := n.start(t)
		defer end()
		a, err := n.Allocate(ctx, rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
		require.NoError(t, err)
		objects.answers(func(call string, _ bool) error {
			if strings.HasPrefix(call, "get") {
				return errors.New("unreachable")
			}
			return nil
		})
		n.Release(ctx, a)
		objects.answers(nil)
		time.Sleep(20 * time.Minute)
		require.Len(t, objects.names(), 1, "the journal still lists the address")
		n.remove(a)
		time.Sleep(2 * time.Minute)
		require.Empty(t, objects.names())

		objects.mu.Lock()
		objects.calls = nil
		objects.mu.Unlock()
		time.Sleep(30 * time.Minute)
		objects.mu.Lock()
		defer objects.mu.Unlock()
		require.LessOrEqual(t, len(objects.calls), 1, "Run stops retrying")
	})
}

// An object from an earlier attempt is replaced, so that a Delete in flight cannot take the address from its new
// holder. If another node allocates the address in between, that node keeps it.
func TestAllocateDuringRelease(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	row := rowFor("a", subnet(t, "192.0.2.6/31", ""))
	taken, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	n.remove(taken)
	addr := taken.Config.Joined.Addresses[0].Addr()
	name := "storage." + addr.String()
	first := objects.objects[name]
	again, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	require.Equal(t, taken, again)
	require.True(t, apierrors.IsConflict(objects.Delete(t.Context(), &first)))

	// Reconciliation releases the address while the journal is being written, and another node allocates it.
	n.remove(taken)
	other := newNode(objects, "node2")
	saves := 0
	again, err = n.Allocate(t.Context(), row, func(row *tables.DRAAllocation) error {
		saves++
		if saves == 2 {
			now := objects.objects[name]
			require.NoError(t, objects.Delete(t.Context(), &now))
			_, err := other.Allocate(t.Context(), rowFor("b", subnet(t, addr.String()+"/32", "")), other.save)
			require.NoError(t, err)
		}
		return n.save(row)
	})
	require.NoError(t, err)
	require.NotEqual(t, addr, again.Config.Joined.Addresses[0].Addr())
	require.NoError(t, n.CheckOwnership(t.Context(), again))
	require.Len(t, objects.names(), 2)
}

// The agent restores an object that was deleted while a device uses the address. It logs an error if another device got
// the address.
func TestDeletedObjectIsRestored(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	log := &testenv.LogBuffer{}
	n.log = slog.New(slog.NewTextHandler(log, nil))
	taken, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
	require.NoError(t, err)
	delete(objects.objects, "storage.192.0.2.7")
	require.NoError(t, n.reconcile(t.Context()))
	require.NoError(t, n.CheckOwnership(t.Context(), taken))
	require.Contains(t, log.String(), "allocated it again")

	delete(objects.objects, "storage.192.0.2.7")
	other := newNode(objects, "node2")
	_, err = other.Allocate(t.Context(), rowFor("b", subnet(t, "192.0.2.7/32", "")), other.save)
	require.NoError(t, err)
	require.NoError(t, n.reconcile(t.Context()))
	require.Contains(t, log.String(), "two devices use it")
	require.Contains(t, log.String(), "otherPod=default/pod-b")
	require.Error(t, n.CheckOwnership(t.Context(), taken))
}

// An object that was restored for a device in the middle of its release is soon released again.
func TestNeedlesslyRestoredObjectIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		a, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
		require.NoError(t, err)
		n.Release(t.Context(), a)
		_, end := n.start(t)
		defer end()
		time.Sleep(10 * time.Second)
		require.Len(t, objects.names(), 1, "the journal still lists the address")
		n.remove(a)
		time.Sleep(2 * time.Minute)
		require.Empty(t, objects.names())
	})
}

// The object is deleted before the journal entry, so a restarted agent can find only the entry. It must neither restore
// the object nor report a duplicate if another device has the address by then.
func TestReleasingDeviceIsNotRestored(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	log := &testenv.LogBuffer{}
	n.log = slog.New(slog.NewTextHandler(log, nil))
	taken, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
	require.NoError(t, err)
	require.NoError(t, n.save(taken.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) })))
	n.Release(t.Context(), taken)
	require.NoError(t, n.reconcile(t.Context()))
	require.Empty(t, objects.names())

	other := newNode(objects, "node2")
	_, err = other.Allocate(t.Context(), rowFor("b", subnet(t, "192.0.2.7/32", "")), other.save)
	require.NoError(t, err)
	require.NoError(t, n.reconcile(t.Context()))
	require.NotContains(t, log.String(), "delete one of the pods")
}

// A journal entry of a failed attempt by another claim does not keep an address allocated.
func TestFailedAttemptDoesNotKeepAddress(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	taken, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
	require.NoError(t, err)
	uncommitted := rowFor("b", subnet(t, "192.0.2.7/32", "")).With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) })
	_, err = n.Allocate(t.Context(), uncommitted, n.save)
	require.ErrorIs(t, err, errFull)
	require.NoError(t, n.reconcile(t.Context()))
	require.Len(t, objects.names(), 1)
	n.remove(taken)
	require.NoError(t, n.reconcile(t.Context()))
	require.Empty(t, objects.names())
}

// A device with an unreadable journal entry keeps its address, because a pod may still use it.
func TestAddressesThatMayBeInUseAreKept(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	taken, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
	require.NoError(t, err)
	n.remove(taken)
	unread := &tables.DRAAllocation{DeviceName: taken.DeviceName}
	require.NoError(t, n.save(unread))
	require.NoError(t, n.reconcile(t.Context()))
	require.Len(t, objects.names(), 1)
	n.remove(unread)
	require.NoError(t, n.save(&tables.DRAAllocation{DeviceName: "another"}))
	n.Retain(taken.ClaimUID, taken.DeviceName)
	require.NoError(t, n.reconcile(t.Context()))
	require.Len(t, objects.names(), 1, "a retained address stays allocated")

	// Kubelet unprepares the claim, so its pods have terminated. Run is woken immediately.
	woken := n.wake.Changed()
	n.ReleaseRetained("another")
	require.NoError(t, n.reconcile(t.Context()))
	require.Len(t, objects.names(), 1)
	n.ReleaseRetained(taken.ClaimUID)
	<-woken
	require.NoError(t, n.reconcile(t.Context()))
	require.Empty(t, objects.names())

	// The device is set up for another claim, so it has left the previous pod.
	taken, err = n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), func(*tables.DRAAllocation) error { return nil })
	require.NoError(t, err)
	n.Retain(taken.ClaimUID, taken.DeviceName)
	next := &tables.DRAAllocation{DeviceName: taken.DeviceName, ClaimUID: "b", State: tables.StateReleasingPrepared}
	require.NoError(t, n.save(next))
	require.NoError(t, n.reconcile(t.Context()))
	require.Len(t, objects.names(), 1, "the setup for the next claim has not finished")
	require.NoError(t, n.save(next.With(func(r *tables.DRAAllocation) { r.Advance(tables.CancelRelease) })))
	require.NoError(t, n.reconcile(t.Context()))
	require.Empty(t, objects.names())

	_, err = n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), func(*tables.DRAAllocation) error { return nil })
	require.NoError(t, err)
	n = newNode(objects, "node1")
	n.Retain(taken.ClaimUID, "another")
	n.Retain("another", taken.DeviceName)
	require.NoError(t, n.reconcile(t.Context()))
	require.Empty(t, objects.names())
}
