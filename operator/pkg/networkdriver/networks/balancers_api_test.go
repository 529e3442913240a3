// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
)

// TestAPILoadBalancers runs the operator with the chart's RBAC permissions, at first without those for Services.
func TestAPILoadBalancers(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "cilium-network-driver-services"}}
	require.NoError(t, c.Delete(ctx, binding))
	c.Apply(t, []byte(`
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan},
  spec: {namespaceSelector: {}, subnets: [{cidr: 10.88.0.0/24}]}}
---
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: leased},
  spec: {namespaceSelector: {}, vlan: 7, dhcp: {}}}
---
{apiVersion: v1, kind: Node, metadata: {name: node1}}
---
{apiVersion: v1, kind: Service, metadata: {name: secret, namespace: default},
  spec: {type: LoadBalancer, ports: [{port: 80}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: leased, namespace: default},
  spec: {devices: {requests: [{name: net, exactly: {deviceClassName: leased}}]}}}`))
	require.NoError(t, c.Create(ctx, addressObject("lan", "10.88.0.7", "node1", "claim")))
	claim := &resourceapi.ResourceClaim{}
	require.NoError(t, c.Get(ctx, client.ObjectKey{Namespace: "default", Name: "leased"}, claim))
	claim.Status = statustest.Status(t, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod", UID: "pod"}},
		statustest.Device{Request: "net", Network: "leased", Interface: "net1", OnInterface: []string{"10.89.0.7/24"}})
	require.NoError(t, c.Status().Update(ctx, claim))
	service := &corev1.Service{}
	require.NoError(t, c.Get(ctx, client.ObjectKey{Namespace: "default", Name: "secret"}, service))
	announce := func(addresses ...string) {
		service.Status.LoadBalancer.Ingress = nil
		for _, ip := range addresses {
			service.Status.LoadBalancer.Ingress = append(service.Status.LoadBalancer.Ingress,
				corev1.LoadBalancerIngress{IP: ip})
		}
		require.NoError(t, c.Status().Update(ctx, service))
	}
	announce("10.88.0.240")

	m, err := newMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	restConfig := c.AsOperator(t)
	apitest.RunControllers(t, apitest.OperatorConfig(), restConfig, func(controllers *runner.Manager) {
		addComponent(Params{
			Config: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler), RESTConfig: restConfig,
			Controllers: controllers,
		}, m)
	})
	// await waits for a ready network whose skipped addresses, free addresses and condition match the pattern.
	await := func(name, pattern string) *v2alpha1.CiliumNetworkDriverNetwork {
		t.Helper()
		n := &v2alpha1.CiliumNetworkDriverNetwork{}
		apitest.Eventually(t, func(collect *assert.CollectT) {
			*n = v2alpha1.CiliumNetworkDriverNetwork{}
			require.NoError(collect, c.Get(ctx, client.ObjectKey{Name: name}, n))
			s := n.Status
			text := fmt.Sprint(s.LoadBalancerAddresses, " ", s.FreeAddresses)
			if c := meta.FindStatusCondition(s.Conditions, v2alpha1.ConditionLoadBalancerConflict); c != nil {
				text += fmt.Sprintf(" %s: %s", c.Status, c.Message)
			}
			require.Regexp(collect, pattern, text)
		})
		require.True(t, meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionReady))
		require.True(t, meta.IsStatusConditionFalse(n.Status.Conditions, v2alpha1.ConditionNetworkConflicting))
		require.NotContains(t, fmt.Sprint(n.Status), service.Name)
		return n
	}
	await("lan", `^\[] 253 Unknown: the operator may not list Services`)

	c.Apply(t, manifests.OperatorRBAC)
	await("lan", `^\[10.88.0.240] 252 False`)
	await("leased", `^\[] 0$`)

	t.Log("The Service gets the addresses of running pods.")
	announce("10.88.0.7", "10.89.0.7")
	lan := await("lan", `^\[10.88.0.7] 253 True: a pod and a LoadBalancer Service both have 10.88.0.7;`)
	c.RequireEvent(t, lan, "AddressShared", "10.88.0.7")
	await("leased", `^\[] 0 True: .* both have 10.89.0.7;`)

	t.Log("A second conflict has its own event.")
	second := addressObject("lan", "10.88.0.8", "node1", "second")
	require.NoError(t, c.Create(ctx, second))
	announce("10.88.0.7", "10.88.0.8", "10.89.0.7")
	c.RequireEvent(t, lan, "AddressShared", "both have 10.88.0.8;")

	t.Log("Each printed fix ends a conflict.")
	announce("10.88.0.7", "10.89.0.7")
	await("lan", `^\[10.88.0.7] 252 True: .* both have 10.88.0.7;`)
	require.NoError(t, c.Delete(ctx, second))
	require.NoError(t, c.Patch(ctx, lan, client.RawPatch("application/merge-patch+json",
		[]byte(`{"spec": {"keepOnEth0": ["10.88.0.4/30"]}}`))))
	require.NoError(t, c.Delete(ctx, addressObject("lan", "10.88.0.7", "node1", "claim")))
	await("lan", `^\[10.88.0.7] 250$`)

	t.Log("Only the address of a Service is left, until the range moves.")
	setRange := func(only string) {
		patch := `{"spec": {"subnets": [{"cidr": "10.88.0.0/24", "ranges": [{"from": %[1]q, "to": %[1]q}]}]}}`
		require.NoError(t, c.Patch(ctx, lan, client.RawPatch("application/merge-patch+json", fmt.Appendf(nil, patch, only))))
	}
	announce("10.88.0.240", "10.89.0.7")
	setRange("10.88.0.240")
	await("lan", `^\[10.88.0.240] 0 True: new pods get no address`)
	c.RequireEvent(t, lan, "NoAddressLeft", "ranges apart")
	setRange("10.88.0.10")
	await("lan", `^\[10.88.0.240] 1$`)

	t.Log("A Service of another type has no LoadBalancer address.")
	service.Spec.Type = corev1.ServiceTypeNodePort
	require.NoError(t, c.Update(ctx, service))
	await("leased", `^\[] 0$`)
}
