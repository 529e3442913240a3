// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/pkg/k8s/crdschema/crdtest"
)

type oneNetwork struct {
	client.Reader
	network *network
}

func (r oneNetwork) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	r.network.DeepCopyInto(into.(*network))
	return nil
}

func TestClassWaitsForFirstStatus(t *testing.T) {
	created := &network{}
	crdtest.Create(t, "{kind: CiliumNetworkDriverNetwork, spec: {deviceClass: {}}}", created)
	c := &Controller{networks: oneNetwork{network: created}} // It has no client that could write.
	require.NotPanics(t, func() {
		_, err := c.reconcileClass(t.Context(), reconcile.Request{})
		require.NoError(t, err)
	})

	reported := created.DeepCopy()
	reported.Status.ObservedGeneration = 1
	require.True(t, concernsClass(event.UpdateEvent{ObjectOld: created, ObjectNew: reported}))
	counted := reported.DeepCopy()
	counted.Status.Claims++
	require.False(t, concernsClass(event.UpdateEvent{ObjectOld: reported, ObjectNew: counted}))
}
