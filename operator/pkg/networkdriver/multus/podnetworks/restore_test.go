// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// testRestoredPod creates pods from a backup before the template of their network.
func (c cluster) testRestoredPod(t *testing.T) {
	ctx := t.Context()
	original := newPod("original", "private", 0)
	require.NoError(t, c.Create(ctx, original))
	want := c.awaitTemplates(t, original)[0].Spec
	restore := func(namespace, name, networks string) *corev1.Pod {
		pod := original.DeepCopy()
		pod.ObjectMeta = metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: pod.Labels, Annotations: pod.Annotations}
		pod.Annotations[multus.NetworksAnnotation], pod.Annotations[multus.AdmittedAnnotation] = networks, networks
		pod.Annotations[multus.AllocatedAnnotation] = "false"
		pod.Spec.NodeName = "node1"
		require.NoError(t, c.Create(ctx, pod))
		t.Cleanup(func() { require.NoError(t, c.Delete(context.WithoutCancel(ctx), pod)) })
		require.NotEqual(t, generatedTemplates(original), generatedTemplates(pod), "it must not use what exists")
		require.NotContains(t, pod.Annotations, multus.AllocatedAnnotation)
		require.True(t, isScheduledTo(pod, "node1"))
		return pod
	}
	require.ErrorContains(t, c.Create(ctx, newPod("new", "late", 0)), "is not available", "a new pod is refused")
	foreign, partial := restore("blue", "foreign", "red/late"), restore("red", "partial", "late, plain")
	restored := restore("red", "restored", "late")
	c.RequireEvent(t, restored, reasonTemplateFailed, "is not available")
	require.NoError(t, c.Delete(ctx, original))

	late := &resourceapi.ResourceClaimTemplate{}
	require.NoError(t, c.Get(ctx, client.ObjectKey{Namespace: "red", Name: "private"}, late))
	late.ObjectMeta = metav1.ObjectMeta{Namespace: "red", Name: "late", Labels: late.Labels}
	require.NoError(t, c.Create(ctx, late))
	require.Equal(t, want, c.awaitTemplates(t, restored)[0].Spec)
	r := &templateReconciler{client: c.Client, objects: c.Client}
	require.ErrorContains(t, r.create(ctx, generatedTemplates(foreign)[0], foreign), "not available to namespace blue")
	require.ErrorContains(t, r.create(ctx, generatedTemplates(partial)[0], partial), "recreate the pod")

	t.Log("The pod is outdated once its network gives another claim.")
	for networks, fits := range map[string]bool{"late": true, "plain": false} {
		p, err := planFor(t, c.Client, "red", networks)
		require.NoError(t, err)
		require.Equal(t, fits, (&outdatedReconciler{client: c.Client}).fits(ctx, p, restored))
	}
}
