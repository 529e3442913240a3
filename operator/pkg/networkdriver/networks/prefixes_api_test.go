// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
)

// testPrefixes takes a subnet with two prefixes through exhaustion, an overlap and the deletion of a node.
func testPrefixes(t *testing.T, c client.Client) {
	ctx := t.Context()
	fabric := network("fabric", 0, 7, nil, "10.0.0.0/30")
	fabric.ObjectMeta = metav1.ObjectMeta{Name: "fabric"}
	fabric.Spec.Rails = []v2alpha1.NetworkRail{{Pool: "rail0"}}
	fabric.Spec.Subnets[0].Pool = "rail0"
	fabric.Spec.Subnets[0].PerNode = &v2alpha1.SubnetPerNode{PrefixLength: 31, GatewayOffset: new(int32)}
	fabric.Spec.Subnets[0].NodeSelector = &v2alpha1.SubnetNodeSelector{MatchLabels: map[string]v2alpha1.LabelValue{"gpu": ""}}
	require.NoError(t, c.Create(ctx, &fabric))
	join := func(name string) {
		object := metav1.ObjectMeta{Name: name, Labels: map[string]string{"gpu": ""}}
		require.NoError(t, c.Create(ctx, &corev1.Node{ObjectMeta: object}))
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: object}
		// No agent has reported the pool yet.
		config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
			{PoolName: "rail0", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}},
		}
		config.Spec.Default()
		require.NoError(t, c.Create(ctx, config))
	}
	await := func(prefixes, condition string, used, free int64) {
		t.Helper()
		apitest.Eventually(t, func(t *assert.CollectT) {
			sets := &v2alpha1.CiliumNetworkDriverPrefixSetList{}
			n := &v2alpha1.CiliumNetworkDriverNetwork{}
			assigned := ""
			require.NoError(t, c.List(ctx, sets))
			for _, set := range sets.Items {
				assigned += fmt.Sprint(set.Spec.Node, set.Status.Assigned)
			}
			require.Equal(t, prefixes, assigned)
			require.NoError(t, c.Get(ctx, client.ObjectKeyFromObject(&fabric), n))
			found := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionPrefixesAssigned)
			require.NotNil(t, found)
			require.Contains(t, found.Reason+": "+found.Message, condition)
			require.Equal(t, []int64{used, free, n.Generation},
				[]int64{n.Status.UsedAddresses, n.Status.FreeAddresses, n.Status.DisjointGeneration})
			require.True(t, meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionReady))
		})
	}

	join("a")
	join("b")
	require.NoError(t, c.Create(ctx, addressObject("fabric", "10.0.0.1", "a", "running")))
	await("a[10.0.0.0/31]b[10.0.0.2/31]", "Assigned", 1, 1)
	join("c")
	await("a[10.0.0.0/31]b[10.0.0.2/31]c[]", "Exhausted: node c: subnet 10.0.0.0/30 has no free /31", 1, 1)

	listed := v2alpha1.NewPrefixSet("fabric", "d")
	listed.Labels = nil
	listed.Spec.Prefixes = []v2alpha1.NodePrefix{{CIDR: "10.0.0.0/31"}}
	require.NoError(t, c.Create(ctx, listed))
	require.NoError(t, c.Delete(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "b"}}))
	await("a[10.0.0.0/31]c[10.0.0.2/31]d[]", "Overlap: node d: prefix 10.0.0.0/31 overlaps prefix 10.0.0.0/31 of node a", 1, 1)
}
