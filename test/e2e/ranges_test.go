// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
)

func TestRanges(t *testing.T) { chartOnNamespaces(t, 2).testRanges() }

func TestRangesOnNode(t *testing.T) { startOnRelease(t).testRanges() }

func (e *T) testRanges() {
	e.mustShell(`kubectl ndev create left --subnet 10.71.0.0/24 --range 10.71.0.10-10.71.0.10 --static-range 10.71.0.53-10.71.0.53
kubectl ndev create right --subnet 10.72.0.0/24 --range 10.72.0.10-10.72.0.10`)
	e.runSteps([]step{
		{"WaitingPod", (*T).waitWithoutAddress}, {"Job", (*T).startJobAtFirstTry}, {"Fixed", (*T).returnWithFixedAddress},
	})
	e.retryShell("kubectl ndev delete left")
	e.retryShell("kubectl ndev delete right")
}

// waitWithoutAddress has a pod that needs the only address of each of two networks, of which one is in use.
func (e *T) waitWithoutAddress() {
	unchanged := func(*corev1.Pod) {}
	e.customPod("holder", e.node.Name(), "right", unchanged)
	e.waitRunning("holder")
	e.customPod("waiter", e.node.Name(), "left", func(pod *corev1.Pod) {
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
			corev1.PodResourceClaim{Name: "right", ResourceClaimTemplateName: new("right")})
		app := &pod.Spec.Containers[0]
		app.Resources.Claims = append(app.Resources.Claims, corev1.ResourceClaim{Name: "right"})
	})
	e.waitForOutput("kubectl get ndaddr -o jsonpath={..pod.name}", "waiter")
	e.waitForEvent("waiter", "FailedPrepareDynamicResources", "right")
	e.customPod("third", e.node.Name(), "left", unchanged)
	e.waitRunning("third")
	require.Equal(e, corev1.PodPending, e.getPod("waiter").Status.Phase)
	e.deletePodsAndWaitForRelease("holder", "waiter", "third")
}

// startJobAtFirstTry has a pod that fails for good if its container is refused once.
func (e *T) startJobAtFirstTry() {
	e.customPod("job", e.node.Name(), "left", func(pod *corev1.Pod) { pod.Spec.RestartPolicy = corev1.RestartPolicyNever })
	e.waitRunning("job")
	require.NotContains(e, fmt.Sprint(e.events("job")), "Failed")
	e.deletePodsAndWaitForRelease("job")
}

// returnWithFixedAddress replaces a pod by one of the same name, as a StatefulSet does, and on the other node.
func (e *T) returnWithFixedAddress() {
	for _, n := range e.nodes[:2] {
		e.customPod("db-0", n.Name(), "left", func(pod *corev1.Pod) {
			withRestarts(pod)
			pod.Annotations = map[string]string{podaddress.AddressKey("left"): "10.71.0.53"}
		})
		e.waitRunning("db-0")
		require.Contains(e, e.mustInPod("db-0", "ip -4 address"), "10.71.0.53/24")
		require.Zero(e, e.getPod("db-0").Status.ContainerStatuses[0].RestartCount)
		e.deletePods("db-0")
	}
}
