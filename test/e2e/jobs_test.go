// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	watchapi "k8s.io/apimachinery/pkg/watch"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// TestJobStart compares the start of pods with the restart policies of a Job and of a Deployment, on networks with the
// default probe. No step of a start may fail. Run it on containerd 2.1.9 too, where no container waits in the gate hook.
func TestJobStart(t *testing.T) {
	e := startWithPlainPFs(t)
	e.onNode(e.node, "ip link set up dev "+lab.Uplink)
	e.atEnd(func() { e.removeVFs(e.node) })
	e.checkRestoredAtEnd()
	server, err := e.StartDHCPServer(t.TempDir(), "--no-ping")
	require.NoError(e, err)
	e.stopAtEnd(server)
	e.network("subnet", `{namespaceSelector: {}, subnets: [{cidr: 10.77.30.0/24}]}`)
	e.network("dhcp", `{namespaceSelector: {}, dhcp: {}}`)

	e.configure(e.node.Name(), subinterfaceSpec(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
		Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink, Links: 4}},
		},
	}))
	e.waitSubinterfaces(e.node, 4)
	e.class("shared", "shared")
	e.compareJobStart("macvlan-subnet", "shared", "subnet")
	e.compareJobStart("macvlan-dhcp", "shared", "dhcp")

	e.publishVFs(vfPool("first", 0))
	e.compareJobStart("vf-subnet", "first", "subnet")
}

// compareJobStart starts pods of both kinds in turn, after one that warms the node up.
func (e *T) compareJobStart(name, class, network string) {
	const rounds, maxRatio = 5, 1.1
	e.networkTemplate(name, class, network, `{"network": %q, "podIfName": "net1"}`)
	e.timeStart(name+"-first", name, corev1.RestartPolicyOnFailure)
	var jobs, others []time.Duration
	for i := range rounds {
		jobs = append(jobs, e.timeStart(fmt.Sprint(name, "-job", i), name, corev1.RestartPolicyNever))
		others = append(others, e.timeStart(fmt.Sprint(name, "-app", i), name, corev1.RestartPolicyAlways))
	}
	slices.Sort(jobs)
	slices.Sort(others)
	ratioAt := func(job, other int) float64 { return jobs[job].Seconds() / others[other].Seconds() }
	e.Logf("%s: Job / Deployment: %.2f; %v and %v", name, ratioAt(rounds/2, rounds/2), jobs, others)
	// Single starts on an emulated node differ by more than a tenth, so only an excess beyond that noise fails.
	assert.LessOrEqual(e, ratioAt(0, rounds/2), maxRatio, "%s: even the fastest Job is slow", name)
}

// timeStart returns the time from a pod's creation until it runs, and deletes the pod.
func (e *T) timeStart(name, template string, policy corev1.RestartPolicy) (took time.Duration) {
	changes, err := e.Client.CoreV1().Pods(e.ns).Watch(e.ctx,
		metav1.ListOptions{FieldSelector: "metadata.name=" + name, TimeoutSeconds: new(int64(patience.Seconds()))})
	require.NoError(e, err)
	defer changes.Stop()
	began := time.Now()
	e.customPod(name, e.node.Name(), template, func(pod *corev1.Pod) { pod.Spec.RestartPolicy = policy })
	for change := range changes.ResultChan() {
		require.NotEqual(e, watchapi.Error, change.Type, "%v", change.Object)
		if change.Object.(*corev1.Pod).Status.Phase == corev1.PodRunning {
			took = time.Since(began).Round(10 * time.Millisecond)
			break
		}
	}
	require.NotZero(e, took, "pod %s does not run: %q", name, e.events(name))
	// Kubelet reports CreateContainerError as the event Failed. The scheduler may wait for the former pod's device.
	for _, event := range e.events(name) {
		assert.NotRegexp(e, `^Failed(Prepare\w*|Attach|CreatePodSandBox)?:`, event, name)
	}
	e.deletePodsAndWaitForRelease(name)
	return took
}
