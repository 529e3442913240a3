// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// testMisfits has networks whose pods cannot start. The operator and the commands must give the same cause.
func (s *site) testMisfits(t *testing.T) {
	network := func(spec string) string {
		return `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: odd},
  spec: {namespaceSelector: {}, deviceClass: {}, ` + spec + `}}`
	}
	requireServing := func(message string) {
		eventually(t, func(c *assert.CollectT) {
			var n v2alpha1.CiliumNetworkDriverNetwork
			require.NoError(c, s.Get(t.Context(), client.ObjectKey{Name: "odd"}, &n))
			require.True(c, meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionReady))
			require.Contains(c, meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionServing).Message, message)
		})
	}
	for spec, field := range map[string]string{
		"device: {}, vf: {maxTxRate: 10}":                      "spec.vf",
		"device: {}, vlan: 7, vlanPriority: 1":                 "vlanPriority",
		"device: {}, interface: {rings: {rx: 512}}":            "spec.interface",
		"device: {ipvlan: {ifName: eth1, mode: L3}}, dhcp: {}": "mode",
	} {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(network(spec)), &object.Object))
		require.ErrorContains(t, s.Create(t.Context(), object), field)
	}
	const tooSmall = "eth0 has the MTU 1500"
	require.Contains(t, s.refuses(t, "create odd --macvlan eth0 --mtu 9000", "undone"), tooSmall)
	s.apply(t, network("device: {}, mtu: 9000"))
	requireServing("0 of 2 nodes serve it; node1: " + tooSmall)
	require.Regexp(t, `0/2\s+node1, node2: `+tooSmall, s.must(t, "describe odd"))

	s.apply(t, `{apiVersion: v1, kind: Node, metadata: {name: node2}}`,
		network("device: {}, subnets: [{cidr: 10.9.0.0/24, nodeSelector: {matchLabels: {a: b}}}]"))
	requireServing("no subnet selects the node")
	s.apply(t, `{apiVersion: v1, kind: Node, metadata: {name: node2, labels: {a: b}}}`)
	requireServing("2 of 2 nodes serve it")
	require.NoError(t, s.Delete(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node2"}}))
}
