// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/hive/job"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	coordinationv1 "k8s.io/api/coordination/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/crds"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
)

// TestAPIManager checks when components run: never beside another leader or with an outdated CRD, but also
// while another component waits.
func TestAPIManager(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	old := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "cilium-network-driver-operator"},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("old"), LeaseDurationSeconds: new(int32(3600))},
	}
	require.NoError(t, c.Create(ctx, old))

	var added, leading atomic.Int32
	var served atomic.Bool
	setup := func(_ context.Context, mgr manager.Manager) error {
		added.Add(1)
		return mgr.Add(manager.RunnableFunc(func(ctx context.Context) error {
			leading.Add(1)
			defer leading.Add(-1)
			<-ctx.Done()
			return nil
		}))
	}
	stop := apitest.RunJobs(t, func(jobs job.Group) {
		settings := apitest.OperatorConfig().ManagerSettings()
		m := runner.NewManager(settings, slog.New(slog.DiscardHandler), jobs, c.AsOperator(t))
		m.Add(runner.Component{Name: "a", Setup: setup})
		m.Add(runner.Component{Name: "b", Setup: setup})
		m.Add(runner.Component{Name: "late", Setup: setup, Needs: func(context.Context) error {
			if !served.Load() {
				return errors.New("not served")
			}
			return nil
		}})
	})
	await := func(count *atomic.Int32, want int32) {
		t.Helper()
		apitest.Eventually(t, func(collect *assert.CollectT) { require.Equal(collect, want, count.Load()) })
	}
	holder := func(name string) string {
		lease := &coordinationv1.Lease{}
		require.NoError(t, c.Get(ctx, client.ObjectKey{Namespace: old.Namespace, Name: name}, lease))
		return *lease.Spec.HolderIdentity
	}
	await(&added, 2)
	require.Never(t, func() bool { return leading.Load() > 0 }, time.Second, 10*time.Millisecond)

	old.Spec.LeaseDurationSeconds = new(int32(1)) // The former leader dies, and its lease expires.
	require.NoError(t, c.Update(ctx, old))
	await(&leading, 2)
	require.NotContains(t, []string{"", "old"}, holder(old.Name), "the other release must find the lease taken")

	served.Store(true)
	await(&leading, 3)

	extensions := apiextensionsclient.NewForConfigOrDie(c.RESTConfig)
	_, err := extensions.CustomResourceDefinitions().Patch(ctx, "ciliumnetworkdrivernetworks.cilium.io",
		types.JSONPatchType, []byte(`[{"op": "remove",
		"path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/namespaceSelector"}]`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	await(&leading, 0)
	require.NoError(t, crds.Install(ctx, extensions))
	await(&leading, 3)

	stop()
	require.Empty(t, holder(old.Name), "another replica can take over at once")
}
