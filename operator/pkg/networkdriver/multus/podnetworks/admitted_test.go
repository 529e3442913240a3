// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// attachTwo does what Kubernetes and the agent do for a pod with two claims. Interface netN gets the address 192.0.2.N.
func (c cluster) attachTwo(t *testing.T, pod *corev1.Pod) {
	c.awaitTemplates(t, pod)
	pod.Status.PodIPs = []corev1.PodIP{{IP: "10.244.1.2"}}
	for i, entry := range pod.Spec.ResourceClaims {
		template := &resourceapi.ResourceClaimTemplate{}
		request := fmt.Sprint("net", i+1)
		key := client.ObjectKey{Namespace: pod.Namespace, Name: *entry.ResourceClaimTemplateName}
		require.NoError(t, c.Get(t.Context(), key, template))
		claim := &resourceapi.ResourceClaim{ObjectMeta: template.Spec.ObjectMeta, Spec: template.Spec.Spec}
		claim.Namespace = pod.Namespace
		claim.Name = pod.Name + "-" + request
		claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
		require.NoError(t, c.Create(t.Context(), claim))
		claim.Status = statustest.Status(t, pod, statustest.Device{
			Request: request, Network: "storage", Interface: request, Allocated: []string{fmt.Sprintf("192.0.2.%d/24", i+1)},
		})
		require.NoError(t, c.Status().Update(t.Context(), claim))
		pod.Status.ResourceClaimStatuses = append(pod.Status.ResourceClaimStatuses,
			corev1.PodResourceClaimStatus{Name: entry.Name, ResourceClaimName: &claim.Name})
	}
	require.NoError(t, c.Status().Update(t.Context(), pod))
}

// testEditedAnnotation edits a pod before its status exists, so the status can only come from what was admitted.
func (c cluster) testEditedAnnotation(t *testing.T) {
	const device = `"device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}`
	for name, test := range map[string]struct {
		earlierRelease bool
		annotations    map[string]string
	}{
		"removed":     {false, map[string]string{multus.NetworksAnnotation: "plain"}},
		"swapped":     {false, map[string]string{multus.NetworksAnnotation: "plain, storage"}},
		"all-removed": {false, nil},
		"earlier":     {true, map[string]string{multus.NetworksAnnotation: "plain, storage"}},
	} {
		pod := newPod(name, "storage, plain", 0)
		require.NoError(t, c.Create(t.Context(), pod))
		if test.earlierRelease { // The webhook does not see the status subresource.
			delete(pod.Annotations, multus.AdmittedAnnotation)
			require.NoError(t, c.Status().Update(t.Context(), pod))
			require.NotContains(t, pod.Annotations, multus.AdmittedAnnotation)
		}
		pod.Annotations = test.annotations
		require.NoError(t, c.Update(t.Context(), pod))
		require.NoError(t, c.Delete(t.Context(), &c.awaitTemplates(t, pod)[0]), "the leader creates it again")
		c.attachTwo(t, pod)
		c.requireStatus(t, pod, `{"name": "red/storage", "interface": "net1", "ips": ["192.0.2.1"], `+device+`},
			{"name": "red/plain", "interface": "net2", "ips": ["192.0.2.2"], `+device+`}`)
		require.NoError(t, c.Delete(t.Context(), pod))
	}
}

func (c cluster) testCopiedPod(t *testing.T) {
	original := newPod("original", `[{"name": "static", "ips": ["198.51.100.2/24"]}]`, 0)
	own := corev1.PodResourceClaim{Name: "multus-net9", ResourceClaimTemplateName: new("multus-own")}
	original.Spec.ResourceClaims = []corev1.PodResourceClaim{own}
	original.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: own.Name}}
	original.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: "example.com/own"}}
	manifest := original.DeepCopy()
	require.NoError(t, c.Create(t.Context(), original))
	copyOf := func(change func(*corev1.Pod)) *corev1.Pod { // as kubectl debug --copy-to --keep-labels
		pod := original.DeepCopy()
		pod.ObjectMeta = metav1.ObjectMeta{Namespace: "red", Name: "copy", Labels: pod.Labels}
		change(pod)
		require.NoError(t, c.Create(t.Context(), pod, client.DryRunAll))
		return pod
	}
	keepAnnotations := func(pod *corev1.Pod) { pod.Annotations = original.DeepCopy().Annotations }
	onHost := func(pod *corev1.Pod) { keepAnnotations(pod); pod.Spec.HostNetwork = true }
	for _, pod := range []*corev1.Pod{copyOf(func(*corev1.Pod) {}), copyOf(onHost)} {
		require.Equal(t, manifest.Spec.ResourceClaims, pod.Spec.ResourceClaims)
		require.Equal(t, manifest.Spec.Containers[0].Resources, pod.Spec.Containers[0].Resources)
		require.Empty(t, pod.Spec.InitContainers[0].Resources.Claims)
		require.Equal(t, manifest.Spec.ReadinessGates, pod.Spec.ReadinessGates)
		require.Empty(t, pod.Labels)
		require.NotContains(t, pod.Annotations, multus.AdmittedAnnotation)
	}
	require.Equal(t, original.Spec, copyOf(keepAnnotations).Spec)
	require.NoError(t, c.Delete(t.Context(), original))
}

// awaitDefaultNetwork waits until a pod with only that annotation is refused with the text, or admitted without one.
func (c cluster) awaitDefaultNetwork(t *testing.T, refusal string) {
	t.Helper()
	apitest.Eventually(t, func(collect *assert.CollectT) {
		pod := newPod("primary", "", 0)
		pod.Annotations = map[string]string{multus.DefaultNetworkAnnotation: "red/storage"}
		if err := c.Create(t.Context(), pod, client.DryRunAll); refusal == "" {
			require.NoError(collect, err)
		} else {
			require.ErrorContains(collect, err, refusal)
		}
	})
}

func TestChangedAnnotationCausesWarning(t *testing.T) {
	stored := newPod("pod", "storage", 0)
	require.Empty(t, keepAdmitted(stored.DeepCopy(), stored))
	changed := newPod("pod", "plain", 0)
	require.Len(t, keepAdmitted(changed, stored), 1)
	require.Empty(t, keepAdmitted(changed.DeepCopy(), changed), "the annotation changed earlier")
	require.Empty(t, keepAdmitted(newPod("pod", "storage", 0), changed), "the change is undone")
}

// The annotation of an earlier release's pod may have changed without the webhook.
func TestStatusWithoutRecord(t *testing.T) {
	devices := map[string][]claimdevices.Device{
		"multus-net1": {{Request: "net1", Attached: true}}, "multus-net2": {{Request: "net2", Attached: true}},
	}
	for networks, want := range map[string]bool{"a, b": true, "b": false, "a, b, c": false, "": false} {
		_, matches := statusOf(newPod("pod", networks, 0), devices)
		require.Equal(t, want, matches, networks)
	}
}
