// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// Two nodes pass a pod's addresses to each other through a real API server, which decides who gets them.
func TestAPIReuse(t *testing.T) {
	server, err := lab.StartControlPlane(t.Context(), lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	config, err := server.RESTConfig()
	require.NoError(t, err)
	installer, err := apiextensionsclient.NewForConfig(config)
	require.NoError(t, err)
	require.NoError(t, crds.Install(t.Context(), installer))
	clientset, err := kubernetes.NewForConfig(config)
	require.NoError(t, err)
	objects, err := NewClient(config, clientset.CoreV1())
	require.NoError(t, err)

	one, two := newNode(objects, "node1"), newNode(objects, "node2")
	subnets := []types.Subnet{subnet(t, "192.0.2.0/24", ""), subnet(t, "2001:db8::/64", "")}
	first, err := one.Allocate(t.Context(), podRow("db-0", "first", subnets...), one.save)
	require.NoError(t, err)
	require.NoError(t, one.CheckOwnership(t.Context(), first))
	_, err = two.Allocate(t.Context(), podRow("db-0", "second", subnets...), two.save)
	require.ErrorIs(t, err, errHeld)
	one.release(t, first)
	require.Error(t, one.CheckOwnership(t.Context(), first))

	// Several claims try to take the addresses over concurrently, and at most one succeeds.
	var wg sync.WaitGroup
	var mu sync.Mutex
	var second *tables.DRAAllocation
	for _, claim := range []string{"a", "b", "c", "d"} {
		wg.Go(func() {
			row, err := two.Allocate(t.Context(), podRow("db-0", claim, subnets...), two.save)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				assert.Nil(t, second, "twice")
				second = row
			}
		})
	}
	wg.Wait()
	if second != nil { // otherwise two claims each got one of the two addresses, and both rolled back
		require.Equal(t, first.Config.Joined.Addresses, second.Config.Joined.Addresses)
		require.NoError(t, two.CheckOwnership(t.Context(), second))
	}
	clear(two.journal)
	require.NoError(t, two.reconcile(t.Context()))
	retained, err := objects.OfNode(t.Context(), "node2")
	require.NoError(t, err)
	for _, object := range retained {
		require.Equal(t, v2alpha1.AddressReleased, object.Spec.State)
	}
	third, err := one.Allocate(t.Context(), podRow("db-0", "third", subnets...), one.save)
	require.NoError(t, err)
	require.Equal(t, first.Config.Joined.Addresses, third.Config.Joined.Addresses)

	// A release must not use a stale object, and must not affect an address that another device uses.
	stale, err := objects.Get(t.Context(), v2alpha1.AddressName("storage", third.Config.Joined.Addresses[0].Addr()))
	require.NoError(t, err)
	one.release(t, third)
	require.True(t, apierrors.IsConflict(one.releaseObject(t.Context(), stale, stale.Spec.FirstUser())))
	fourth, err := two.Allocate(t.Context(), podRow("db-0", "fourth", subnets...), two.save)
	require.NoError(t, err)
	one.Release(t.Context(), third)
	require.NoError(t, two.CheckOwnership(t.Context(), fourth))

	// An address without a reservation is deleted on release.
	plain, err := one.Allocate(t.Context(), rowFor("plain", subnets...), one.save)
	require.NoError(t, err)
	addr := plain.Config.Joined.Addresses[0].Addr()
	require.Eventually(t, func() bool {
		found, err := objects.InBlock(t.Context(), "storage", v2alpha1.AddressBlock(addr), false)
		return assert.NoError(t, err) && slices.ContainsFunc(found, func(a v2alpha1.CiliumNetworkDriverAddress) bool { return a.Spec.Address == addr.String() })
	}, time.Minute, 10*time.Millisecond, "in the cache")
	for network, has := range map[string]bool{"storage": true, "other": false} {
		names, err := objects.NamesInBlock(t.Context(), network, v2alpha1.AddressBlock(addr))
		require.NoError(t, err)
		require.Equal(t, has, names.Has(v2alpha1.AddressName("storage", addr)))
	}
	other, err := objects.Get(t.Context(), v2alpha1.AddressName("storage", addr))
	require.NoError(t, err)
	other.ResourceVersion = stale.ResourceVersion
	require.True(t, apierrors.IsConflict(objects.Delete(t.Context(), other)))
	again, err := one.Allocate(t.Context(), rowFor("plain", subnets...), one.save)
	require.NoError(t, err)
	require.Equal(t, plain, again)
	recreated, err := objects.Get(t.Context(), v2alpha1.AddressName("storage", addr))
	require.NoError(t, err)
	require.NotEqual(t, other.UID, recreated.UID)
	one.Release(t.Context(), plain)
	_, err = objects.Get(t.Context(), v2alpha1.AddressName("storage", plain.Config.Joined.Addresses[0].Addr()))
	require.True(t, apierrors.IsNotFound(err), "%v", err)

	t.Run("migrations", func(t *testing.T) { testMigrations(t, objects) })
}
