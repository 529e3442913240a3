// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// takeVerbs returns how often each kind of call was made, and forgets the calls.
func (o *fakeObjects) takeVerbs() map[string]int {
	o.mu.Lock()
	defer o.mu.Unlock()
	verbs := map[string]int{}
	for _, call := range o.calls {
		verb, _, _ := strings.Cut(call, " ")
		verbs[verb]++
	}
	o.calls = nil
	return verbs
}

// The allocator itself fills the range, so that candidates that follow each other in runs would show in the counts.
func TestAllocationCostDependsOnlyOnFill(t *testing.T) {
	for _, cidr := range []string{"10.0.0.0/20", "10.0.0.0/18", "2001:db8::/115"} {
		t.Run(cidr, func(t *testing.T) {
			objects := newObjects()
			s := subnet(t, cidr, "")
			n := newNode(objects, "node1")
			allocate := func(claim string) netip.Addr {
				row, err := n.Allocate(t.Context(), rowFor(claim, s), func(*tables.DRAAllocation) error { return nil })
				require.NoError(t, err)
				return row.Config.Joined.Addresses[0].Addr()
			}
			for i := range 9 << (s.Prefix.Addr().BitLen() - s.Prefix.Bits()) / 10 {
				allocate(fmt.Sprint("other", i))
			}
			objects.takeVerbs()
			const claims = 1000
			for i := range claims {
				delete(objects.objects, v2alpha1.AddressName("storage", allocate(fmt.Sprint("claim", i))))
			}
			verbs := objects.takeVerbs()
			require.InDelta(t, 10*claims, verbs["get"], claims, "one in ten candidates is free")
			require.Equal(t, claims, verbs["create"], "a crowded subnet is read first")
			require.LessOrEqual(t, verbs["list"], claims/200)
		})
	}
}

// emptyCache is an API server whose cache has not seen any address yet.
type emptyCache struct {
	*fakeObjects
	reads int
}

func (c *emptyCache) GetCached(_ context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	c.reads++
	return nil, apierrors.NewNotFound(v2alpha1.Resource(v2alpha1.AddressResource), name)
}

func TestStaleProbesGiveNoAddressTwice(t *testing.T) {
	objects := newObjects()
	s := subnet(t, "192.0.2.0/27", "")
	n := newNode(objects, "node1")
	cache := &emptyCache{fakeObjects: objects}
	n.Allocator.objects = cache
	given := map[netip.Prefix]bool{}
	for i := range 30 {
		row, err := n.Allocate(t.Context(), rowFor(fmt.Sprint(i), s), n.save)
		require.NoError(t, err)
		given[row.Config.Joined.Addresses[0]] = true
	}
	require.Len(t, given, 30)
	require.NotZero(t, cache.reads)
}

func TestWaitingClaimsShareOneSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		s := subnet(t, "192.0.2.0/30", "")
		n, other := newNode(objects, "node1"), newNode(objects, "node2")
		allocate := func(n *node, claim string, s types.Subnet) (*tables.DRAAllocation, error) {
			return n.Allocate(t.Context(), rowFor(claim, s), n.save)
		}
		local, err := allocate(n, "local", s)
		require.NoError(t, err)
		remote, err := allocate(other, "remote", s)
		require.NoError(t, err)
		refuse := func(claim string) map[string]int {
			objects.takeVerbs()
			_, err := allocate(n, claim, s)
			require.ErrorIs(t, err, errFull)
			return objects.takeVerbs()
		}
		require.NotEmpty(t, refuse("first"))
		for range 2 {
			require.Empty(t, refuse("second"))
		}
		require.NotEmpty(t, refuse("first"), "its own attempt may have created an object")

		n.Release(t.Context(), local)
		_, err = allocate(n, "second", s)
		require.NoError(t, err, "the node's own release counts at once")

		require.NotEmpty(t, refuse("third"))
		other.Release(t.Context(), remote)
		time.Sleep(sharedSearch)
		_, err = allocate(n, "fourth", s)
		require.NoError(t, err, "another node's release counts for the next search")

		wide := subnet(t, "198.51.100.0/29", "")
		narrow := wide
		narrow.Addresses = subnet(t, "198.51.100.0/30", "").Addresses
		for i, want := range []error{nil, nil, errFull} {
			_, err = allocate(n, fmt.Sprint("narrow", i), narrow)
			require.ErrorIs(t, err, want)
		}
		_, err = allocate(n, "wide", wide)
		require.NoError(t, err, "a claim with other addresses to choose from searches for itself")
	})
}

func TestFullSubnetIsNotProbedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		s := subnet(t, "192.0.2.0/26", "")
		n := newNode(objects, "node1")
		for i := range 62 {
			_, err := n.Allocate(t.Context(), rowFor(fmt.Sprint(i), s), n.save)
			require.NoError(t, err)
		}
		attempt := func() map[string]int {
			objects.takeVerbs()
			_, err := n.Allocate(t.Context(), rowFor("late", s), n.save)
			require.ErrorIs(t, err, errFull)
			return objects.takeVerbs()
		}
		first := attempt()
		require.Greater(t, first["get"], 20)
		time.Sleep(sharedSearch)
		require.Equal(t, map[string]int{"get": 1, "list": 1}, attempt())
		time.Sleep(fullMemory)
		first["create"] = 1 // the subnet no longer counts as crowded either
		require.Equal(t, first, attempt())
	})
}

func TestRoutineCheckReadsByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		row, err := n.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.7/32", "")), n.save)
		require.NoError(t, err)
		_, end := n.start(t)
		defer end()
		after := func(d time.Duration) map[string]int {
			time.Sleep(d)
			synctest.Wait()
			return objects.takeVerbs()
		}
		require.Equal(t, 1, after(time.Minute)["node"])
		require.Equal(t, map[string]int{"get": 2}, after(2*reconcileInterval))

		stray := n.object(rowFor("gone"), netip.MustParseAddr("192.0.2.8"))
		require.NoError(t, objects.Create(t.Context(), stray))
		require.Equal(t, 1, after(listInterval)["node"])
		require.Equal(t, []string{"storage.192.0.2.7"}, objects.names(), "an object that no device has is released")

		objects.mu.Lock()
		clear(objects.objects)
		objects.mu.Unlock()
		after(reconcileInterval)
		require.NoError(t, n.CheckOwnership(t.Context(), row), "a deleted object is restored")
	})
}

// busyObjects takes ten seconds to delete an object. It also returns the UID of a new one, as a real API server does.
type busyObjects struct{ *fakeObjects }

func (o busyObjects) Create(ctx context.Context, a *v2alpha1.CiliumNetworkDriverAddress) error {
	err := o.fakeObjects.Create(ctx, a)
	a.ObjectMeta = o.objects[a.Name].ObjectMeta
	return err
}

func (o busyObjects) Delete(ctx context.Context, a *v2alpha1.CiliumNetworkDriverAddress) error {
	if !concurrency.Sleep(ctx, 10*time.Second) {
		return ctx.Err()
	}
	return o.fakeObjects.Delete(ctx, a)
}

func TestBackgroundReleaseWaitsForBusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		allocator := NewBackgroundAllocator(fakenode.Complete(Params{
			Logger: slog.New(slog.DiscardHandler), Objects: busyObjects{objects}, Node: "node1",
			Metrics: NewMetrics(),
		}))
		row, err := allocator.Allocate(t.Context(), rowFor("a", subnet(t, "192.0.2.0/24", "")),
			func(*tables.DRAAllocation) error { return nil })
		require.NoError(t, err)
		allocator.Release(t.Context(), row)
		allocator.flushAll(t.Context())
		require.Equal(t, map[string]int{"create": 1, "delete": 1}, objects.takeVerbs())
		require.Empty(t, objects.names())
	})
}
