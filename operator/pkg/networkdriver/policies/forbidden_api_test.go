// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
)

func TestAPIForbiddenListStopsOnlyPolicies(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	crd, err := os.ReadFile("../../../../install/helm/cilium-network-driver/files/multinetworkpolicy-crd.yaml")
	require.NoError(t, err)
	c.Apply(t, crd)
	policy := policytest.Object(t, "default", "web", "red", fromClients)
	apitest.Eventually(t, func(t *assert.CollectT) { require.NoError(t, c.Create(ctx, policy)) })
	p := params{
		Config: Config{NetworkDriverPolicies: true}, Operator: apitest.OperatorConfig(),
		Logger: slog.New(slog.DiscardHandler), RESTConfig: c.AsOperator(t),
	}
	const withdrawn = "withdrawn"
	forbid := func(resource string) {
		apitest.Eventually(t, func(t *assert.CollectT) { require.NoError(t, p.needs(ctx)) })
		replaceInRoles(t, c, resource, withdrawn)
		apitest.Eventually(t, func(t *assert.CollectT) {
			err := p.needs(ctx)
			require.True(t, apierrors.IsForbidden(err))
			require.ErrorContains(t, err, `cannot list resource "`+resource+`"`)
		})
	}
	for _, resource := range []string{"namespaces", "ciliumnetworkdriverpeersets", "pods"} {
		forbid(resource)
		replaceInRoles(t, c, withdrawn, resource)
	}
	forbid("resourceclaims")

	var otherRuns atomic.Bool
	apitest.RunControllers(t, p.Operator, p.RESTConfig, func(m *runner.Manager) {
		p.Controllers = m
		register(p)
		m.Add(runner.Component{Name: "other", Setup: func(_ context.Context, mgr manager.Manager) error {
			return mgr.Add(manager.RunnableFunc(func(context.Context) error { otherRuns.Store(true); return nil }))
		}})
	})
	apitest.Eventually(t, func(t *assert.CollectT) { require.True(t, otherRuns.Load()) })

	replaceInRoles(t, c, withdrawn, "resourceclaims")
	c.RequireEvent(t, policy, reasonNotEnforced, `"red"`)
}

// replaceInRoles makes the driver's ClusterRoles name another resource.
func replaceInRoles(t *testing.T, c *apitest.Cluster, from, to string) {
	roles := &rbacv1.ClusterRoleList{}
	require.NoError(t, c.List(t.Context(), roles))
	for _, role := range roles.Items {
		if role.Labels[bootstrapLabel] != "" {
			continue
		}
		for _, rule := range role.Rules {
			if at := slices.Index(rule.Resources, from); at >= 0 {
				rule.Resources[at] = to
			}
		}
		require.NoError(t, c.Update(t.Context(), &role))
	}
}

// bootstrapLabel marks Kubernetes' own roles.
const bootstrapLabel = "kubernetes.io/bootstrapping"
