// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package poolindex

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

type managerOf struct {
	manager.Manager
	client client.Client
}

func (m managerOf) GetClient() client.Client { return m.client }

func TestStalledNetworkDoesNotWait(t *testing.T) {
	scheme := runtime.NewScheme()
	stalled := blueprint.Network("stalled", networkSpec{})
	require.NoError(t, v2alpha1.AddToScheme(scheme))
	stalled.Status.Conditions = []metav1.Condition{{Type: v2alpha1.ConditionStalled, Status: metav1.ConditionTrue}}
	networks := fake.NewClientBuilder().WithScheme(scheme).WithObjects(stalled, blueprint.Network("other", networkSpec{}))
	config := &v2alpha1.CiliumNetworkDriverClusterConfig{}
	config.Spec.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "vfs"}}
	synctest.Test(t, func(t *testing.T) {
		x := &Index{configs: map[string]*clusterConfig{}, changed: sets.New[string]()}
		q := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[reconcile.Request]())
		defer q.ShutDown()
		x.handler(managerOf{client: networks.Build()}, x.setConfig).
			Update(t.Context(), event.UpdateEvent{ObjectNew: config}, q)
		start := time.Now()
		for range 2 {
			request, _ := q.Get()
			require.Equal(t, request.Name == "other", time.Since(start) > 0, "whether %s has waited", request.Name)
		}
	})
}
