// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// BenchmarkAPINADBesideMany times a new NAD from its creation until it has a template and its network is Ready. It does so
// alone, while the operator works through 1,000 NADs of another tenant, after that, beside 1,000 more that are
// refused, and while that tenant's NADs are edited and deleted. The operator has its default rate limit.
func BenchmarkAPINADBesideMany(b *testing.B) {
	const many, samples = 1000, 31
	c := startLiveCluster(b, corev1.LabelMetadataName)
	ctx := b.Context()
	require.NoError(b, c.Create(ctx, classOf("eth1", "*")))
	defer c.runControllers(b, apitest.OperatorConfig(), false)()
	mirror := c.startMirror(b)
	isReady := func(key client.ObjectKey) bool {
		template := &resourceapi.ResourceClaimTemplate{}
		n := &network{}
		return mirror.Get(ctx, key, template) == nil &&
			mirror.Get(ctx, client.ObjectKey{Name: parametersOf(template).Network}, n) == nil &&
			meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionReady)
	}
	await := func(key client.ObjectKey) {
		require.Eventually(b, func() bool { return isReady(key) }, 10*time.Minute, time.Millisecond)
	}
	created := 0
	create := func(namespace, cidr string) client.ObjectKey {
		created++
		nad := newNAD(namespace, fmt.Sprintf("n%04d", created), onEth1(cidr))
		require.NoError(b, c.Create(ctx, nad))
		return client.ObjectKeyFromObject(nad)
	}
	median := func() float64 {
		var took []float64
		for arrivals := time.Tick(330 * time.Millisecond); len(took) < samples; <-arrivals {
			start := time.Now()
			await(create("red", fmt.Sprintf("172.%d.%d.0/24", 16+created/256, created%256)))
			took = append(took, time.Since(start).Seconds())
		}
		slices.Sort(took)
		return took[samples/2]
	}
	flood := func(bits int) (last client.ObjectKey) {
		for i := range many {
			last = create("blue", fmt.Sprintf("10.%d.%d.0/%d", 100+i/256, i%256, bits))
		}
		return last
	}
	usual := median()
	b.ReportMetric(1000*usual, "usual-ms")
	last := flood(24)
	b.ReportMetric(median()/usual, "backlog-ratio")
	require.False(b, isReady(last), "the backlog has ended during the measurement")
	await(last)
	b.ReportMetric(median()/usual, "converted-ratio")
	nads := &unstructured.UnstructuredList{}
	nads.SetGroupVersionKind(newNAD("", "", "").GroupVersionKind())
	require.NoError(b, c.List(ctx, nads, client.InNamespace("blue")))
	flood(25)
	b.ReportMetric(median()/usual, "refused-ratio")
	for i := range many {
		require.NoError(b, c.Delete(ctx, newNAD("blue", fmt.Sprintf("n%04d", created-samples-i), "")))
	}
	for _, nad := range nads.Items {
		nad.SetAnnotations(map[string]string{multus.PolicyAnnotation: v2alpha1.PolicyStrict})
		require.NoError(b, c.Update(ctx, &nad))
	}
	b.ReportMetric(median()/usual, "edited-ratio")
	require.NoError(b, c.DeleteAllOf(ctx, newNAD("", "", ""), client.InNamespace("blue")))
	b.ReportMetric(median()/usual, "deleted-ratio")
}
