// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestLimitReachesNodesThatAreNoLongerSelected(t *testing.T) {
	byWish := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "lan"}}
	byWish.Spec.Device = &v2alpha1.NetworkDevice{}
	byPool := byWish.DeepCopy()
	byPool.Spec.Device = nil
	byPool.Spec.Pools = []string{"new"}
	wished := byWish.Spec.Wish().Pool
	for name, c := range map[string]struct {
		network          *v2alpha1.CiliumNetworkDriverNetwork
		configured, used string
		addresses        []*address
		want             bool
	}{
		"its pool has left the node":          {byWish, "other", wished, nil, true},
		"another network has kept its pool":   {byWish, wished, wished, nil, true},
		"another pool has left the node":      {byWish, "other", "former", nil, false},
		"a listed pool has left the node":     {byPool, "other", "new", nil, true},
		"its pods have ended":                 {byWish, wished, "", nil, false},
		"only another pool is in use":         {byWish, "other", "other", nil, false},
		"its former pool has its address":     {byPool, "old", "old", []*address{{network: "lan"}}, true},
		"the address is of another network":   {byPool, "old", "old", []*address{{network: "other"}}, false},
		"the node has its pool, without pods": {byPool, "new", "", nil, true},
	} {
		spec := `{"pools": [{"name": "` + c.configured + `", "filter": {}}]}`
		config := &nodeconfigs.NodeConfig{Spec: json.RawMessage(spec)}
		config.Status.Pools = []nodeconfigs.Pool{{Name: "idle"}}
		if c.used != "" {
			config.Status.Pools = append(config.Status.Pools, nodeconfigs.Pool{Name: c.used, Allocated: 1})
		}
		require.NoError(t, config.Trim())
		cached := config.DeepCopyObject().(*nodeconfigs.NodeConfig)
		require.Equal(t, c.want, mayHavePods(cached, c.network, c.addresses), name)
	}
}

func testLimits(t *testing.T, c client.Client) {
	create := func(o client.Object) {
		require.NoError(t, c.Create(t.Context(), o))
		t.Cleanup(func() { require.NoError(t, c.Delete(context.Background(), o)) })
	}
	node := func(pool string) *v2alpha1.CiliumNetworkDriverNodeConfig {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: "with-" + pool}}
		config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
			{PoolName: pool, Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}},
		}
		config.Spec.Default()
		create(config)
		created := client.MergeFrom(config.DeepCopy()) // The operator annotates the config meanwhile.
		config.Status = v2alpha1.CiliumNetworkDriverNodeConfigStatus{
			ObservedGeneration: 1, Pools: []v2alpha1.DevicePoolStatus{{Name: pool, Devices: 1}},
			Conditions: []metav1.Condition{{
				Type: v2alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Ready", LastTransitionTime: metav1.Now(),
			}},
		}
		require.NoError(t, c.Status().Patch(t.Context(), config, created))
		return config
	}
	serves, other := node("lan"), node("other")
	lan := network("limited", 0, 70, []string{"lan"})
	lan.ObjectMeta = metav1.ObjectMeta{Name: "limited"}
	create(&lan)
	eventually := func(o client.Object, check func(*assert.CollectT)) {
		t.Helper()
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			o.SetAnnotations(nil)
			require.NoError(collect, c.Get(t.Context(), client.ObjectKeyFromObject(o), o))
			check(collect)
		}, time.Minute, 20*time.Millisecond)
	}
	set := func(bandwidth, announced string) {
		t.Helper()
		patch := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"bandwidth": `+bandwidth+`}}`))
		require.NoError(t, c.Patch(t.Context(), &lan, patch))
		eventually(serves, func(t *assert.CollectT) {
			require.Equal(t, announced, serves.Annotations[v2alpha1.AnnotationBandwidthLimits])
		})
	}
	requireServing := func(message string) {
		t.Helper()
		eventually(&lan, func(t *assert.CollectT) {
			serving := meta.FindStatusCondition(lan.Status.Conditions, v2alpha1.ConditionServing)
			require.NotNil(t, serving)
			require.Equal(t, lan.Generation, serving.ObservedGeneration)
			require.Equal(t, message, serving.Message)
		})
	}
	eventually(other, func(t *assert.CollectT) { require.Contains(t, other.Annotations, clusterranges.Annotation) })
	version := other.ResourceVersion
	set(`{"egress": "10M"}`, "limited=10000000/0")
	set(`{"ingress": "1k"}`, "limited=10000000/1000")
	requireServing("1 of 1 nodes serve it")

	before := client.MergeFrom(serves.DeepCopy())
	serves.Status.Problems = []v2alpha1.Problem{
		{Reason: problem.ReasonNoIngressLimit, Impact: v2alpha1.ImpactNotice, Message: "no module ifb"},
	}
	require.NoError(t, c.Status().Patch(t.Context(), serves, before))
	requireServing("0 of 1 nodes serve it; with-lan: no module ifb")
	set("null", "")
	requireServing("1 of 1 nodes serve it")

	require.NoError(t, c.Get(t.Context(), client.ObjectKeyFromObject(other), other))
	require.Equal(t, version, other.ResourceVersion, "a node without the network is not written")
}
