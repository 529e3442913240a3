// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnetworks

import (
	"context"
	"log/slog"
	"testing"

	"github.com/cilium/hive/job"
	"github.com/stretchr/testify/require"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/crdschema/crdtest"
	"github.com/cilium/networkdriver/operator/internal/apitest"
	"github.com/cilium/networkdriver/operator/internal/runner"
)

// testOutdatedCRDs starts the operator under the CRDs of the previous release.
func (c cluster) testOutdatedCRDs(t *testing.T) {
	ctx, definitions := t.Context(), apiextensionsclient.NewForConfigOrDie(c.RESTConfig).CustomResourceDefinitions()
	for _, crd := range crdtest.Outdated(t, "../../../..") {
		current, err := definitions.Get(ctx, crd.Name, metav1.GetOptions{})
		require.NoError(t, err)
		crd.ResourceVersion = current.ResourceVersion
		_, err = definitions.Update(ctx, crd, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	clients := make(chan client.Client, 1)
	apitest.RunJobs(t, func(jobs job.Group) {
		o, err := newOperator(params{
			Config: c.config, Operator: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler),
			RESTConfig: c.AsOperator(t), Jobs: jobs,
		})
		require.NoError(t, err)
		o.host = "127.0.0.1"
		setup := func(ctx context.Context, mgr manager.Manager) error {
			select {
			case clients <- mgr.GetClient():
			case <-ctx.Done():
			}
			return nil
		}
		o.Controllers.Add(runner.Component{Name: "test", Setup: setup})
	})
	c.awaitAdmission(t, "storage", "")

	t.Log("The controllers cannot write a newer field.")
	writer := <-clients
	create := func(unmanaged bool) error {
		config := &v2alpha1.CiliumNetworkDriverClusterConfig{ObjectMeta: metav1.ObjectMeta{Name: "outdated"}}
		config.Spec.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "vfs", Unmanaged: unmanaged}}
		return writer.Create(ctx, config, client.DryRunAll)
	}
	require.ErrorContains(t, create(false), "is forbidden", "the control reaches the API server")
	require.ErrorContains(t, create(true), "would drop the field spec.spec.pools.unmanaged")
}
