// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduler

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	pluginResource = "example.com/plugin"
	namespace      = metav1.NamespaceDefault
	patience       = 5 * time.Minute
)

// cluster is a real API server and scheduler. Its nodes are only objects.
type cluster struct {
	b         *testing.B
	kube      *kubernetes.Clientset
	scheduler int
}

func startCluster(b *testing.B) *cluster {
	plane, err := lab.StartControlPlane(b.Context(),
		lab.ControlPlaneOptions{Dir: b.TempDir(), Bin: []string{testenv.KubeBin(b)}, Controllers: true})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, plane.Stop()) })
	// The controllers would taint the nodes, which have no kubelet.
	require.NoError(b, plane.StopProgram(lab.ControllerManager))
	config, err := plane.RESTConfig()
	require.NoError(b, err)
	config.ContentType = runtime.ContentTypeProtobuf
	config.QPS = -1
	c := &cluster{b: b, scheduler: plane.PID(lab.Scheduler)}
	c.kube, err = kubernetes.NewForConfig(config)
	require.NoError(b, err)
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	_, err = c.kube.CoreV1().ServiceAccounts(namespace).Create(b.Context(), account, metav1.CreateOptions{})
	require.True(b, err == nil || apierrors.IsAlreadyExists(err), err)
	return c
}

func (c cluster) with(b *testing.B) *cluster {
	c.b = b
	return &c
}

func (c *cluster) each(n int, do func(i int) error) {
	var group errgroup.Group
	group.SetLimit(8)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	require.NoError(c.b, group.Wait())
}

func (c *cluster) addNode(name, role string) error {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"role": role}}}
	node.Status.Capacity = corev1.ResourceList{
		corev1.ResourcePods: resource.MustParse("110"), pluginResource: resource.MustParse("64"),
	}
	_, err := c.kube.CoreV1().Nodes().Create(c.b.Context(), node, metav1.CreateOptions{})
	return err
}

func (c *cluster) addSlices(published []*resourceapi.ResourceSlice) error {
	for _, slice := range published {
		if _, err := c.kube.ResourceV1().ResourceSlices().Create(c.b.Context(), slice, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) addClasses(r recipe) {
	for _, class := range r.classes {
		_, err := c.kube.ResourceV1().DeviceClasses().Create(c.b.Context(), class, metav1.CreateOptions{})
		require.NoError(c.b, err)
	}
}

// clear removes everything but the nodes.
func (c *cluster) clear() {
	ctx := c.b.Context()
	now := *metav1.NewDeleteOptions(0)
	all := metav1.ListOptions{}
	api := c.kube.ResourceV1()
	require.NoError(c.b, c.kube.CoreV1().Pods(namespace).DeleteCollection(ctx, now, all))
	claims, err := api.ResourceClaims(namespace).List(ctx, all)
	require.NoError(c.b, err)
	for _, claim := range claims.Items {
		_, err := api.ResourceClaims(namespace).Patch(ctx, claim.Name, kubetypes.MergePatchType,
			[]byte(`{"metadata": {"finalizers": null}}`), metav1.PatchOptions{})
		require.NoError(c.b, err)
	}
	require.NoError(c.b, api.ResourceClaims(namespace).DeleteCollection(ctx, now, all))
	require.NoError(c.b, api.DeviceClasses().DeleteCollection(ctx, now, all))
	require.NoError(c.b, api.ResourceSlices().DeleteCollection(ctx, now, all))
}

// cpu returns the scheduler's CPU time during the work, which starts once the scheduler is idle.
func (c *cluster) cpu(work func()) time.Duration {
	used := func() time.Duration {
		var t unix.Timespec
		require.NoError(c.b, unix.ClockGettime(int32(^c.scheduler<<3|2), &t)) // as clock_getcpuclockid does
		return time.Duration(t.Nano())
	}
	before := used()
	require.Eventually(c.b, func() bool {
		earlier := before
		before = used()
		return before-earlier < 2*time.Millisecond
	}, patience, 300*time.Millisecond)
	work()
	return used() - before
}

// attempt creates a pod for the nodes with the role, and returns it after the scheduler's first decision.
func (c *cluster) attempt(r recipe, role string) *corev1.Pod {
	ctx, cancel := context.WithTimeout(c.b.Context(), patience)
	defer cancel()
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{GenerateName: "pod-"}, Spec: corev1.PodSpec{
		NodeSelector: map[string]string{"role": role}, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		Containers: []corev1.Container{{Name: "app", Image: "app", Resources: corev1.ResourceRequirements{Limits: r.limits}}},
	}}
	for i, devices := range r.claims {
		claim, err := c.kube.ResourceV1().ResourceClaims(namespace).Create(ctx, &resourceapi.ResourceClaim{
			ObjectMeta: metav1.ObjectMeta{GenerateName: "claim-"}, Spec: resourceapi.ResourceClaimSpec{Devices: devices},
		}, metav1.CreateOptions{})
		require.NoError(c.b, err)
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
			corev1.PodResourceClaim{Name: fmt.Sprint("claim", i), ResourceClaimName: &claim.Name})
	}
	pods := c.kube.CoreV1().Pods(namespace)
	pod, err := pods.Create(ctx, pod, metav1.CreateOptions{})
	require.NoError(c.b, err)
	changes, err := pods.Watch(ctx, metav1.SingleObject(pod.ObjectMeta))
	require.NoError(c.b, err)
	decided, err := watchtools.UntilWithoutRetry(ctx, changes, func(e watch.Event) (bool, error) {
		pod, ok := e.Object.(*corev1.Pod)
		return ok && len(pod.Status.Conditions) > 0, nil
	})
	require.NoError(c.b, err)
	return decided.Object.(*corev1.Pod)
}

// schedule creates pods one after the other, and returns their nodes. Each must succeed at its first attempt.
func (c *cluster) schedule(r recipe, role string, pods int) (nodes []string) {
	for range pods {
		pod := c.attempt(r, role)
		require.NotEmpty(c.b, pod.Spec.NodeName, pod.Status.Conditions)
		nodes = append(nodes, pod.Spec.NodeName)
	}
	return nodes
}

// refuse creates a pod that the scheduler must refuse for its devices, and deletes it before the second attempt.
func (c *cluster) refuse(r recipe, role string) {
	pod := c.attempt(r, role)
	require.Regexp(c.b, "cannot allocate all claims|timed out trying to allocate", pod.Status.Conditions[0].Message)
	require.NoError(c.b, c.kube.CoreV1().Pods(namespace).Delete(c.b.Context(), pod.Name, *metav1.NewDeleteOptions(0)))
}
