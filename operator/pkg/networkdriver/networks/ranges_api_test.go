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
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

// rangesCluster is a real API server, on which the operator has the chart's permissions.
type rangesCluster struct {
	*apitest.Cluster
	t *testing.T
}

func (c rangesCluster) startOperator() (stop func()) {
	m, err := newMetrics(prometheus.NewRegistry())
	require.NoError(c.t, err)
	restConfig := c.AsOperator(c.t)
	return apitest.RunControllers(c.t, apitest.OperatorConfig(), restConfig, func(controllers *runner.Manager) {
		addComponent(Params{
			Config: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler), RESTConfig: restConfig,
			Controllers: controllers,
		}, m)
	})
}

func (c rangesCluster) setStatus(object client.Object, status string) {
	patch, err := yaml.YAMLToJSON([]byte("status: " + status))
	require.NoError(c.t, err)
	require.NoError(c.t, c.Status().Patch(c.t.Context(), object, client.RawPatch(types.MergePatchType, patch)))
}

func (c rangesCluster) addNode(number, podRange int) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("node", number)}}
	node.Spec.PodCIDRs = []string{fmt.Sprintf("10.244.%d.0/24", podRange)}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("10.88.0.", 10+number)}}
	require.NoError(c.t, c.Create(c.t.Context(), node))
}

func (c rangesCluster) config() *v2alpha1.CiliumNetworkDriverNodeConfig {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	require.NoError(c.t, c.Get(c.t.Context(), client.ObjectKey{Name: "node1"}, config))
	return config
}

func (c rangesCluster) awaitList(pattern string) {
	c.t.Helper()
	apitest.Eventually(c.t, func(collect *assert.CollectT) {
		require.Regexp(collect, pattern, c.config().Annotations[clusterranges.Annotation])
	})
}

func (c rangesCluster) awaitCondition(name, pattern string) {
	c.t.Helper()
	apitest.Eventually(c.t, func(collect *assert.CollectT) {
		n := &v2alpha1.CiliumNetworkDriverNetwork{}
		text := ""
		require.NoError(collect, c.Get(c.t.Context(), client.ObjectKey{Name: name}, n))
		ready := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady)
		require.NotNil(collect, ready)
		if ready.Status == metav1.ConditionFalse {
			text = "not ready, "
		}
		if found := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionClusterOverlap); found != nil {
			text += fmt.Sprint(found.Status, ": ", found.Message)
		}
		require.Regexp(collect, pattern, text)
	})
}

func TestAPIClusterRanges(t *testing.T) {
	c := rangesCluster{apitest.Start(t), t}
	c.Apply(t, manifests.OperatorRBAC)
	c.Apply(t, manifests.CiliumNodeCRD)
	c.Apply(t, []byte(`
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: lan},
  spec: {namespaceSelector: {}, subnets: [{cidr: 10.88.0.0/24, gateway: 10.88.0.1}]}}
---
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: late},
  spec: {namespaceSelector: {}, vlan: 6, subnets: [{cidr: 10.244.32.0/24}]}}
---
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: leased},
  spec: {namespaceSelector: {}, vlan: 7, dhcp: {useRoutes: true}}}
---
{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNodeConfig, metadata: {name: node1}, spec: {}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default}}
---
{apiVersion: v1, kind: Pod, metadata: {name: app, namespace: default},
  spec: {nodeName: node1, containers: [{name: app, image: app}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: default},
  spec: {type: LoadBalancer, externalIPs: [10.88.0.99], ports: [{port: 80}]}}`))
	inDefault := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "default", Name: name} }
	pod := &corev1.Pod{ObjectMeta: inDefault("app")}
	c.setStatus(pod, "{phase: Running, podIP: 10.244.1.2, podIPs: [{ip: 10.244.1.2}]}")
	c.addNode(1, 1)
	c.setStatus(c.config(), "{routing: {nodeSubnets: [10.88.0.0/24, 172.17.0.0/16]}}")
	// Release 0.13.0 has left this status. No node serves the network now.
	c.setStatus(&v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "late"}}, `{conditions: [{
  type: Serving, status: "True", reason: Serving, message: "", lastTransitionTime: "2027-01-01T00:00:00Z"}]}`)
	stop := c.startOperator()
	c.awaitList(`^{"pods":\["10.244.0.0/20"],"services":\["10.96[^"]*"],"nodes":\["10.88.0.0/24"],"complete":true}$`)
	c.awaitCondition("late", "^$")

	t.Log("A new node inside the ranges causes no write. One outside does, and can cause an overlap.")
	version := c.config().ResourceVersion
	c.addNode(2, 2)
	c.Apply(t, []byte("{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: second}, "+
		"spec: {namespaceSelector: {}, vlan: 8, subnets: [{cidr: 10.96.0.0/24}]}}"))
	c.awaitCondition("second", "^not ready, True: the subnet 10.96.0.0/24 overlaps the cluster's Service range")
	require.Equal(t, version, c.config().ResourceVersion)
	c.addNode(3, 32)
	c.awaitList(`"pods":\["10.244.0.0/20","10.244.32.0/20"]`)
	c.awaitCondition("late", "^True: .* overlaps the cluster's pod range 10.244.32.0/24")

	t.Log("A leased subnet is judged by the exact ranges.")
	c.setStatus(c.config(), "{routing: {podSubnets: [{cidr: 10.244.2.0/25, network: leased}, {cidr: 10.244.9.0/24}]}}")
	c.awaitList(`"overlaps":\[{"subnet":"10.244.2.0/25","range":"10.244.2.0/24","kind":"pod"}]`)
	c.awaitCondition("leased", "^True: the subnet 10.244.2.0/25 ")
	c.setStatus(c.config(), "{routing: {podSubnets: null}}")
	c.awaitCondition("leased", "^$")

	t.Log("A Service cannot take a gateway, a node, a pod, or a host of another LAN.")
	taken := addressObject("lan", "10.88.0.7", "node1", "claim")
	require.NoError(t, c.Create(t.Context(), taken))
	c.setStatus(&corev1.Service{ObjectMeta: inDefault("web")}, `{loadBalancer: {ingress: [{ip: 10.88.0.1}, {ip: 10.88.0.7},
  {ip: 10.88.0.12}, {ip: 10.88.0.240}, {ip: 192.0.2.1}]}}`)
	c.awaitList(`"balancers":\["10.88.0.240"]`)
	require.NoError(t, c.Delete(t.Context(), taken))
	c.awaitList(`"balancers":\["10.88.0.7","10.88.0.240"]`)

	t.Log("Neither a virtual kubelet nor a tenant's ConfigMap makes the ranges unknown.")
	stop()
	c.Apply(t, []byte(`
{apiVersion: v1, kind: Node, metadata: {name: virtual}}
---
{apiVersion: v1, kind: Pod, metadata: {name: remote, namespace: default},
  spec: {nodeName: virtual, containers: [{name: app, image: app}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config, namespace: default}, data: {cluster-id: "3"}}`))
	c.setStatus(&corev1.Pod{ObjectMeta: inDefault("remote")}, "{phase: Running, podIPs: [{ip: 172.16.0.5}]}")
	c.addNode(4, 64)
	stop = c.startOperator()
	c.awaitList(`"10.244.64.0/20".*"complete":true`)

	t.Log("The CNI plugin ignores the Nodes' ranges.")
	stop()
	c.setStatus(pod, "{podIP: 10.0.0.2, podIPs: [{ip: 10.0.0.2}]}")
	c.startOperator()
	c.awaitList(`^{"services":.*"nodes":\["10.88.0.0/24"],"gap":"pods","balancers"`)
	c.awaitCondition("late", "^$")
	c.awaitCondition("leased", "^Unknown: the cluster's pod range is unknown")

	t.Log("Cilium has assigned them.")
	c.Apply(t, []byte("{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: node1}, "+
		"spec: {ipam: {podCIDRs: [10.0.0.0/24]}}}"))
	c.awaitList(`^{"pods":\["10.0.0.0/20"].*"complete":true`)
	c.awaitCondition("leased", "^$")

	t.Log("Cilium joins a Cluster Mesh.")
	c.Apply(t, []byte(`{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config, namespace: kube-system},
  data: {cluster-id: "3"}}`))
	c.awaitList(`^{"pods":\["10.0.0.0/20"].*"gap":"clusterMesh"`)
	c.awaitCondition("leased", "^Unknown: Cilium has a cluster-id")
}
