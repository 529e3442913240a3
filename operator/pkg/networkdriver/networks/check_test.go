// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
)

// checkedNode is node1 with one address. It is also the reconciler's client.
type checkedNode struct {
	client.Client
	reconciler *checkReconciler
	address    *v2alpha1.CiliumNetworkDriverAddress
	config     nodeconfigs.NodeConfig
	// reporters are the configs that report the address as a duplicate.
	reporters []nodeconfigs.NodeConfig
	patches   []string
}

func newCheckedNode(t *testing.T) *checkedNode {
	n := &checkedNode{address: &v2alpha1.CiliumNetworkDriverAddress{
		ObjectMeta: metav1.ObjectMeta{Name: "data.10.0.0.1"},
		Spec:       v2alpha1.CiliumNetworkDriverAddressSpec{Node: "node1", Claim: v2alpha1.AddressOwner{UID: "claim"}},
	}}
	n.config.Name = "node1"
	n.config.Status.AddressDigest = "acf90e1ef4a5cf7c" // Released agents compute this value.
	n.reconciler = &checkReconciler{
		log: slog.New(slog.DiscardHandler), client: n, index: newAddressIndex(), mismatches: map[string]mismatch{},
	}
	require.NoError(t, n.reconciler.index.store().Replace([]any{n.address}, ""))
	return n
}

func (n *checkedNode) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	*into.(*nodeconfigs.NodeConfig) = n.config
	return nil
}

func (n *checkedNode) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	into.(*nodeconfigs.List).Items = slices.Clone(n.reporters)
	return nil
}

func (n *checkedNode) Patch(_ context.Context, o client.Object, patch client.Patch, _ ...client.PatchOption) error {
	data, err := patch.Data(o)
	n.patches = append(n.patches, string(data))
	return err
}

// patchesWithin reconciles every second.
func (n *checkedNode) patchesWithin(t *testing.T, limit time.Duration) []string {
	n.patches = nil
	for range limit / time.Second {
		_, err := n.reconciler.Reconcile(t.Context(), reconcile.Request{NamespacedName: client.ObjectKey{Name: "node1"}})
		require.NoError(t, err)
		time.Sleep(time.Second)
	}
	return n.patches
}

func TestOnlyALastingMismatchWakesTheAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCheckedNode(t)
		require.Empty(t, n.patchesWithin(t, time.Minute))

		// The agent releases it, and reports that later.
		require.NoError(t, n.reconciler.index.store().Delete(n.address))
		require.Empty(t, n.patchesWithin(t, addresscheck.ReportDelay))
		n.config.Status.AddressDigest = addresscheck.Digest(0).String()
		require.Empty(t, n.patchesWithin(t, time.Minute))

		require.NoError(t, n.reconciler.index.store().Add(n.address)) // A backup brings it back.
		require.Len(t, n.patchesWithin(t, 15*time.Second), 1)
		require.Contains(t, n.patches[0], addresscheck.RequestAnnotation)
		require.Len(t, n.patchesWithin(t, time.Hour), 5, "a stopped agent is asked less and less often")

		n.config.Status.AddressDigest = ""
		require.Empty(t, n.patchesWithin(t, time.Hour), "an earlier release would not understand")
	})
}

func TestNewTermAsksSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCheckedNode(t)
		require.NoError(t, n.reconciler.index.store().Delete(n.address))
		require.Len(t, n.patchesWithin(t, 3*time.Second), 1)
	})
}

func TestOwnerOfADuplicateIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCheckedNode(t)
		n.reporters = []nodeconfigs.NodeConfig{{Status: nodeconfigs.Status{DuplicateAddresses: []string{n.address.Name}}}}
		require.Equal(t, "node1", n.reconciler.affected(t.Context(), &n.reporters[0])[0].Name)
		require.Contains(t, n.patchesWithin(t, time.Second)[0], `duplicate-addresses":"data.10.0.0.1"`)
		n.config.Annotations = map[string]string{addresscheck.DuplicatesAnnotation: n.address.Name}
		require.Empty(t, n.patchesWithin(t, time.Minute))
		n.reporters = nil
		require.Contains(t, n.patchesWithin(t, time.Second)[0], `duplicate-addresses":null`)
	})
}
