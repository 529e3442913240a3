// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

// TestAPIServiceAddresses has no agents. [serviceaddress] tests what follows the operator's choice.
func TestAPIServiceAddresses(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	metrics := prometheus.NewRegistry()
	p := params{
		Operator: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler), RESTConfig: c.AsOperator(t),
		Config: Config{NetworkDriverServices: true}, Metrics: metrics,
	}
	const subnet = "subnets: [{cidr: 10.1.0.0/24, gateway: 10.1.0.1, ranges: [{from: 10.1.0.10, to: 10.1.0.99}]}]"
	for name, spec := range map[string]string{
		"lan":       "namespaceSelector: {}, " + subnet,
		"closed":    "namespaceSelector: {matchLabels: {team: other}}, " + subnet,
		"leased":    "namespaceSelector: {}, dhcp: {}",
		"routed":    "namespaceSelector: {}, subnets: [{cidr: 10.1.0.0/16, perNode: {prefixLength: 24}}]",
		"from-node": "namespaceSelector: {}, reachableFromNode: true, " + subnet,
	} {
		c.Apply(t, fmt.Appendf(nil, `apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %s}
spec: {%s}`, name, spec))
	}
	apitest.RunControllers(t, p.Operator, p.RESTConfig, func(m *runner.Manager) {
		p.Controllers = m
		require.NoError(t, register(p))
	})

	request := func(namespace, name, network, address string) *corev1.Service {
		service := newService(namespace, name, network, "app="+name)
		service.Annotations[serviceaddress.Annotation] = address
		require.NoError(t, c.Create(ctx, service))
		return service
	}
	addPod := func(name string, device statustest.Device) {
		pod := newPod("default", name, name)
		require.NoError(t, c.Create(ctx, pod))
		claim := newClaim(pod)
		require.NoError(t, c.Create(ctx, claim))
		device.Request = "net"
		device.Network = "lan"
		claim.Status = statustest.Status(t, pod, device)
		require.NoError(t, c.Status().Update(ctx, claim))
		pod.Status = podStatus(corev1.ConditionTrue)
		require.NoError(t, c.Status().Update(ctx, pod))
	}
	awaitObjects := func(check func(*assert.CollectT, []v2alpha1.CiliumNetworkDriverAddress)) {
		apitest.Eventually(t, func(t *assert.CollectT) {
			list := &v2alpha1.CiliumNetworkDriverAddressList{}
			require.NoError(t, c.List(ctx, list))
			check(t, list.Items)
		})
	}
	awaitCount := func(count int) {
		awaitObjects(func(t *assert.CollectT, all []v2alpha1.CiliumNetworkDriverAddress) { require.Len(t, all, count) })
	}

	addPod("dns", statustest.Device{Allocated: []string{"10.1.0.10/24"}})
	dns := request("default", "dns", "lan", " 10.1.0.53/24 ")
	awaitObjects(func(t *assert.CollectT, all []v2alpha1.CiliumNetworkDriverAddress) {
		require.Len(t, all, 1)
		require.Equal(t, "dns", all[0].Status.Standby.Name)
		require.Equal(t, "10.1.0.1", all[0].Status.Gateway)
	})
	require.NoError(t, testutil.GatherAndCompare(metrics, strings.NewReader(`
# HELP cilium_networkdriver_operator_service_addresses Services with an address, by the state of its holder (ready, unready, none).
# TYPE cilium_networkdriver_operator_service_addresses gauge
cilium_networkdriver_operator_service_addresses{holder="none"} 1
cilium_networkdriver_operator_service_addresses{holder="ready"} 0
cilium_networkdriver_operator_service_addresses{holder="unready"} 0
`)))

	for i, refused := range []struct{ namespace, network, address, message string }{
		{"default", "lan", "10.1.0.53", "is taken by Service default/dns"},
		{"kube-public", "lan", "10.1.0.53", "is taken by another namespace"},
		{"default", "lan", "10.1.0.54, 10.1.0.55", "its value"},
		{"default", "lan", "10.1.0.200", "outside the ranges"},
		{"default", "lan", "10.1.0.1", "a router's"},
		{"default", "lan", "10.1.0.54, 2001:db8::54", "2001:db8::54 is in none of its subnets"},
		{"default", "absent", "10.1.0.54", "does not exist"},
		{"default", "closed", "10.1.0.54", "does not admit namespace default"},
		{"default", "leased", "10.1.0.54", "a DHCP server assigns"},
		{"default", "routed", "10.1.0.54", "has perNode"},
		{"default", "from-node", "10.1.0.54", "has reachableFromNode"},
	} {
		service := request(refused.namespace, fmt.Sprint("refused", i), refused.network, refused.address)
		c.RequireEvent(t, service, reasonAddressRefused, refused.message)
		require.NoError(t, c.Delete(ctx, service))
	}
	awaitCount(1)

	addPod("dpdk", statustest.Device{Allocated: []string{"10.1.0.11/24"}, Driver: "vfio-pci"})
	c.RequireEvent(t, request("default", "dpdk", "lan", "10.1.0.54"), reasonAddressRefused, "has no interface in the kernel")

	t.Log("The limit counts the addresses of one namespace.")
	for i := range 14 {
		request("default", fmt.Sprint("more", i), "lan", fmt.Sprint("10.1.0.", 60+i))
	}
	awaitCount(16)
	c.RequireEvent(t, request("default", "excess", "lan", "10.1.0.90"), reasonAddressRefused, "at most 16 addresses")
	request("kube-public", "other", "lan", "10.1.0.91")
	awaitCount(17)

	t.Log("An address from a backup waits for its Service.")
	restored := &v2alpha1.CiliumNetworkDriverAddress{Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
		Network: "lan", Address: "10.1.0.92", Namespace: "kube-public", Service: "later",
	}}
	restored.Name = "lan.10.1.0.92"
	restored.Labels = map[string]string{v2alpha1.LabelNetwork: "lan", v2alpha1.LabelService: "later"}
	require.NoError(t, c.Create(ctx, restored))

	require.NoError(t, c.Delete(ctx, dns))
	apitest.Eventually(t, func(t *assert.CollectT) {
		require.Error(t, c.Get(ctx, client.ObjectKey{Name: "lan.10.1.0.53"}, &v2alpha1.CiliumNetworkDriverAddress{}))
	})
	require.NoError(t, c.Get(ctx, client.ObjectKeyFromObject(restored), restored))
}
