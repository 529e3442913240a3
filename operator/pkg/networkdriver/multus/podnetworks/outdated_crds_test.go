// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"testing"

	"github.com/cilium/hive/job"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema/crdtest"
)

// testOutdatedCRDs starts the operator under the CRDs of the previous release.
func (c cluster) testOutdatedCRDs(t *testing.T) {
	ctx := t.Context()
	definitions := apiextensionsclient.NewForConfigOrDie(c.RESTConfig).CustomResourceDefinitions()
	for _, crd := range crdtest.Outdated(t, "../../../../..") {
		current, err := definitions.Get(ctx, crd.Name, metav1.GetOptions{})
		require.NoError(t, err)
		crd.ResourceVersion = current.ResourceVersion
		_, err = definitions.Update(ctx, crd, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	clients := make(chan client.Client, 1)
	apitest.RunJobs(t, func(jobs job.Group) {
		o, err := newOperator(c.params(t, jobs))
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

	t.Log("The controllers' writes omit a newer field that the API server does not know.")
	write := func(writer client.Client) error {
		config := &unstructured.Unstructured{Object: map[string]any{
			"spec": map[string]any{}, "status": map[string]any{"moreInterfaces": true},
		}}
		config.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NodeConfigKind))
		config.SetName("outdated")
		return writer.Create(ctx, config, client.DryRunAll, client.FieldValidation(metav1.FieldValidationStrict))
	}
	apitest.Eventually(t, func(collect *assert.CollectT) {
		require.ErrorContains(collect, write(c.Client), `unknown field "status.moreInterfaces"`, "the control")
	})
	require.NoError(t, write(<-clients))
}
