// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/flowcontrol"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func TestTenantCannotPoseAsMultus(t *testing.T) {
	objects := fakeObjects(t)
	daemonSet := multusDaemonSet()
	daemonSet.Namespace = "blue"
	require.NoError(t, objects.Create(t.Context(), daemonSet))
	daemonSet.Status = multusDaemonSet().Status
	require.NoError(t, objects.Status().Update(t.Context(), daemonSet))
	require.NoError(t, refuseBesideMultus(t.Context(), objects, []string{"kube-system"}))
	require.Error(t, refuseBesideMultus(t.Context(), objects, []string{"blue"}))
}

func TestTemplateExistsBeforeItsPod(t *testing.T) {
	objects := fakeObjects(t)
	m := mutator{objects: objects, early: newEarlyTemplates(slog.New(slog.DiscardHandler), objects)}
	admit := func(networks string, dryRun bool) (templates int) {
		raw, err := json.Marshal(newPod("pod", networks, 0))
		require.NoError(t, err)
		require.True(t, m.Handle(t.Context(), admission.Request{AdmissionRequest: admissionv1.AdmissionRequest{
			Operation: admissionv1.Create, Namespace: "red", DryRun: &dryRun, Object: runtime.RawExtension{Raw: raw},
		}}).Allowed)
		list := &resourceapi.ResourceClaimTemplateList{}
		require.NoError(t, objects.List(t.Context(), list, client.HasLabels{multus.GeneratedLabel}))
		return len(list.Items)
	}
	require.Equal(t, 0, admit("storage, plain", true))
	require.Equal(t, 2, admit("storage, plain", false))
	m.early.limiter = flowcontrol.NewFakeNeverRateLimiter()
	require.Equal(t, 2, admit("plain@other", false), "past the limit, the leader creates the template")
}

func TestBacklogOfOneTenant(t *testing.T) {
	pods := make([]corev1.Pod, 500)
	for i := range pods {
		pods[i] = *newPod(fmt.Sprint("pod", i), "missing", 0)
		pods[i].Spec.ResourceClaims = make([]corev1.PodResourceClaim, 1)
	}
	recorder := events.NewFakeRecorder(len(pods))
	r := &templateReconciler{objects: fakeObjects(t), events: recorder}
	require.Error(t, r.createForAny(t.Context(), "multus-0", pods))
	require.Len(t, recorder.Events, maxPodsPerTry)

	options := controllerOptions()
	queue := options.NewQueue("test", options.RateLimiter)
	defer queue.ShutDown()
	pods[len(pods)-1].Namespace = "blue"
	for i := range pods {
		queue.Add(reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&pods[i])})
	}
	queue.Get()
	second, _ := queue.Get()
	require.Equal(t, "blue", second.Namespace)
}

func TestVariablesOfTheDevicePlugin(t *testing.T) {
	pod := newPod("pod", "storage, private, plain, plain", 2)
	pod.Spec.Containers = append(pod.Spec.Containers, newPod("", "", 1).Spec.Containers[0])
	pod.Spec.Containers[1].Name = "second"
	addresses := map[string]string{"net1": "a", "net2": "b", "net3": "c", "net4": "d"}
	for range 2 { // The second call sees no limits.
		_, err := mutator{objects: fakeObjects(t)}.mutate(t.Context(), pod, "red")
		require.NoError(t, err)
		for container, want := range map[string]string{"app": "a,c", "second": "d", "init": "a,c,d"} {
			require.Equal(t, map[string]string{"PCIDEVICE_EXAMPLE_COM_VF": want},
				multus.ResourceDevicesIn(pod.Annotations).Variables(container, addresses))
		}
	}
}

// testApplyTwice sends the whole manifest as a strategic merge patch, which includes all that kubectl apply would send.
func (c cluster) testApplyTwice(t *testing.T) {
	manifest := newPod("twice", "storage", 1)
	manifest.Spec.NodeName = "node1"
	manifest.Spec.Tolerations = []corev1.Toleration{{Key: "own", Operator: corev1.TolerationOpExists}}
	manifest.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: "example.com/own"}}
	manifest.Spec.SecurityContext = &corev1.PodSecurityContext{
		Sysctls: []corev1.Sysctl{{Name: "net.ipv4.conf.net1.arp_notify", Value: "1"}},
	}
	pod := manifest.DeepCopy()
	require.NoError(t, c.Create(t.Context(), pod))
	apply := func() error {
		raw, err := json.Marshal(manifest)
		require.NoError(t, err)
		return c.Patch(t.Context(), pod, client.RawPatch(kubetypes.StrategicMergePatchType, raw))
	}
	require.NoError(t, apply())
	manifest.Spec.Containers[0].Image = "newer"
	require.NoError(t, apply())
	require.Equal(t, "newer", pod.Spec.Containers[0].Image)
	manifest.Spec.NodeName = "node2"
	require.ErrorContains(t, apply(), "pod updates may not change")
	manifest.Spec.NodeName = "node1"
	manifest.Spec.SecurityContext.Sysctls[0].Value = "0"
	require.ErrorContains(t, apply(), "pod updates may not change")
	require.NoError(t, c.Delete(t.Context(), pod))
}

func (c cluster) testNamedNode(t *testing.T) {
	c.Apply(t, []byte(`
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: exclusive}
spec:
  driver: networkdriver.cilium.io
  nodeName: exclusive
  pool: {name: exclusive/vfs, generation: 1, resourceSliceCount: 1}
  devices: [{name: vf, attributes: {deviceManager: {string: sr-iov}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: shared}
spec:
  driver: networkdriver.cilium.io
  nodeName: shared
  pool: {name: shared/lan, generation: 1, resourceSliceCount: 1}
  devices:
  - name: macvlan-eth1
    attributes: {deviceManager: {string: macvlan}}
    allowMultipleAllocations: true
    capacity: {links: {value: "1", requestPolicy: {default: "1", validValues: ["1"]}}}
`))
	create := func(name, node string, options ...client.CreateOption) *corev1.Pod {
		pod := newPod(name, "private", 0)
		pod.Spec.NodeName = node
		assert.NoError(t, c.Create(t.Context(), pod, options...))
		return pod
	}
	apitest.Eventually(t, func(collect *assert.CollectT) {
		require.Equal(collect, "shared", create("probe", "shared", client.DryRunAll).Spec.NodeName)
	})
	require.Empty(t, create("probe", "exclusive", client.DryRunAll).Spec.NodeName)

	first := create("named1", "shared")
	claim := c.createClaim(t, first)
	apitest.Eventually(t, func(collect *assert.CollectT) {
		require.NoError(collect, c.Get(t.Context(), client.ObjectKeyFromObject(first), first))
		require.Equal(collect, "true", first.Annotations[multus.AllocatedAnnotation])
	})
	require.NoError(t, c.Get(t.Context(), client.ObjectKeyFromObject(claim), claim))
	require.Equal(t, []string{resourceapi.Finalizer}, claim.Finalizers)
	require.Equal(t, first.UID, claim.Status.ReservedFor[0].UID)
	require.NotNil(t, claim.Status.Allocation.Devices.Results[0].ShareID)
	require.Len(t, claim.Status.Allocation.Devices.Config, 1)

	second := create("named2", "shared")
	c.createClaim(t, second)
	c.RequireEvent(t, second, reasonAllocationFailed, "has a free link")
}
