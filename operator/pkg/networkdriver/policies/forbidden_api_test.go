// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"context"
	"log/slog"
	"os"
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

func TestAPIForbiddenClaimsStopOnlyPolicies(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	roles := &rbacv1.ClusterRoleList{}
	require.NoError(t, c.List(ctx, roles))
	for _, role := range roles.Items {
		for _, rule := range role.Rules {
			if len(rule.Resources) == 1 && rule.Resources[0] == "resourceclaims" && role.Labels[bootstrapLabel] == "" {
				require.NoError(t, c.Delete(ctx, &role))
			}
		}
	}
	crd, err := os.ReadFile("../../../../install/helm/cilium-network-driver/files/multinetworkpolicy-crd.yaml")
	require.NoError(t, err)
	c.Apply(t, crd)
	policy := policytest.Object(t, "default", "web", "red", fromClients)
	apitest.Eventually(t, func(t *assert.CollectT) { require.NoError(t, c.Create(ctx, policy)) })
	p := params{
		Config: Config{NetworkDriverPolicies: true}, Operator: apitest.OperatorConfig(),
		Logger: slog.New(slog.DiscardHandler), RESTConfig: c.AsOperator(t),
	}
	apitest.Eventually(t, func(t *assert.CollectT) { require.True(t, apierrors.IsForbidden(p.needs(ctx))) })

	var otherRuns atomic.Bool
	apitest.RunControllers(t, p.Operator, p.RESTConfig, func(m *runner.Manager) {
		p.Controllers = m
		register(p)
		m.Add(runner.Component{Name: "other", Setup: func(_ context.Context, mgr manager.Manager) error {
			return mgr.Add(manager.RunnableFunc(func(context.Context) error { otherRuns.Store(true); return nil }))
		}})
	})
	apitest.Eventually(t, func(t *assert.CollectT) { require.True(t, otherRuns.Load()) })

	c.Apply(t, manifests.OperatorRBAC)
	c.RequireEvent(t, policy, reasonNotEnforced, `"red"`)
}

// bootstrapLabel marks Kubernetes' own roles.
const bootstrapLabel = "kubernetes.io/bootstrapping"
