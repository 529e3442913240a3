// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// TestOverdue checks that a namespace whose pods keep changing names loses only its own reservations.
func TestOverdue(t *testing.T) {
	until := time.Now()
	released := func(namespace string, after time.Duration) *address {
		return &address{namespace: namespace, released: until.Add(after)}
	}
	all := []*address{released("red", 1), released("red", 4), released("red", 3), released("blue", 2), released("blue", 0), {namespace: "red"}}
	over, next := overdue(slices.Values(all), until, 0)
	require.Equal(t, []*address{all[4]}, over)
	require.EqualValues(t, 1, next)
	over, next = overdue(slices.Values(all), until, 2)
	require.Equal(t, []*address{all[0], all[4]}, over)
	require.EqualValues(t, 2, next)
}

func TestReservationEndsWhenItsPodHasMoved(t *testing.T) {
	until := time.Now()
	of := func(owner, addr string, released time.Time) *address {
		return &address{owner: owner, addr: netip.MustParseAddr(addr), released: released}
	}
	former := of("db-0", "192.0.2.200", until.Add(time.Hour))
	over, _ := overdue(slices.Values([]*address{
		former, of("db-0", "192.0.2.201", time.Time{}),
		of("db-0", "2001:db8::1", until.Add(time.Hour)), of("db-1", "192.0.2.202", until.Add(time.Hour)),
	}), until, 0)
	require.Equal(t, []*address{former}, over)
}

func TestReservationWaitsForItsNetwork(t *testing.T) {
	scheme := runtime.NewScheme()
	require.NoError(t, v2alpha1.AddToScheme(scheme))
	synctest.Test(t, func(t *testing.T) {
		c := fake.NewClientBuilder().WithScheme(scheme).Build()
		ctx := t.Context()
		restored := reserve(addressObject("data", "192.0.2.1", "node1", "a"), time.Now().Add(-72*time.Hour))
		require.NoError(t, c.Create(ctx, restored))
		r := &reservationReconciler{log: slog.New(slog.DiscardHandler), client: c, index: newAddressIndex()}
		r.missingSince = map[string]time.Time{}
		require.NoError(t, r.index.store().Replace([]any{restored}, ""))
		// requireLeft checks for how many more hours the reservation stays.
		requireLeft := func(hours float64) {
			t.Helper()
			result, err := r.Reconcile(ctx, reconcile.Request{NamespacedName: client.ObjectKey{Name: "data"}})
			require.NoError(t, err)
			require.Equal(t, hours > 0, c.Get(ctx, client.ObjectKeyFromObject(restored), restored) == nil)
			require.Equal(t, hours, result.RequeueAfter.Hours())
		}
		requireLeft(24)
		time.Sleep(23 * time.Hour)
		requireLeft(1)
		other := network("other", 0, restored.Spec.Vlan, nil, "192.0.2.0/24")
		require.Empty(t, stillUsed(&other, r.index.ofNetwork("data"), nil), "it blocks no other network")

		data := network("data", 0, 7, nil, "192.0.2.0/24")
		data.Spec.AddressReuse = &v2alpha1.NetworkAddressReuse{Mode: v2alpha1.AddressReusePodName, Retain: "200h"}
		require.NoError(t, c.Create(ctx, &data))
		requireLeft(200 - 72 - 23)
		require.NoError(t, c.Delete(ctx, &data))
		requireLeft(24)
		time.Sleep(24 * time.Hour)
		requireLeft(0)
	})
}
