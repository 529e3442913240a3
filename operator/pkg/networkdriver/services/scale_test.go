// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
)

// scaleCluster is a fake API server with a running controller. All its pods are in one namespace.
type scaleCluster struct {
	client *fake.Clientset
	pods   []*corev1.Pod
	// writes receives the verb of each write of an EndpointSlice.
	writes chan string
	// hidesWrites keeps the writes from the controller's cache.
	hidesWrites atomic.Bool
}

func startScaleCluster(tb testing.TB, services, pods int) *scaleCluster {
	c := &scaleCluster{writes: make(chan string, pods)}
	var objects []runtime.Object
	for i := range services {
		name := fmt.Sprint("app", i)
		service := newService("default", name, "storage", "app="+name)
		service.UID = types.UID(name)
		service.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
		objects = append(objects, service)
	}
	for i := range pods {
		pod := newPod("default", fmt.Sprint("pod", i), fmt.Sprint("app", i%services))
		pod.UID = types.UID(pod.Name)
		claim := newClaim(pod)
		claim.Status = statustest.Status(tb, pod, statustest.Device{
			Request: "net", Network: "storage", Allocated: []string{fmt.Sprintf("10.77.%d.%d/16", i/256, i%256)},
		})
		objects = append(objects, pod, claim)
		c.pods = append(c.pods, pod)
	}
	c.client = fake.NewSimpleClientset(objects...)
	// The fake's watches panic when 100 events are pending, so slices take a path without that limit.
	events := make(chan watch.Event, pods)
	c.client.PrependWatchReactor("endpointslices", func(action clienttesting.Action) (bool, watch.Interface, error) {
		return action.GetNamespace() == metav1.NamespaceAll, watch.NewProxyWatcher(events), nil
	})
	created := 0
	c.client.PrependReactor("*", "endpointslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
		if action.GetVerb() == "list" {
			return false, nil, nil
		}
		c.writes <- action.GetVerb()
		slice := action.(clienttesting.CreateAction).GetObject().(*discoveryv1.EndpointSlice)
		slice.Generation++
		if slice.Name == "" {
			created++
			slice.Name = fmt.Sprint(slice.GenerateName, created)
			slice.UID = types.UID(slice.Name)
		}
		if !c.hidesWrites.Load() {
			events <- watch.Event{Type: watch.Modified, Object: slice.DeepCopy()}
		}
		return true, slice, nil
	})
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan error)
	go func() { done <- runController(ctx, slog.New(slog.DiscardHandler), c.client, noAddresses{}) }()
	tb.Cleanup(func() {
		cancel()
		require.NoError(tb, <-done)
	})
	for range pods / maxEndpointsPerSlice {
		require.Equal(tb, "create", c.nextWrite(tb))
	}
	require.Zero(tb, c.furtherWrites())
	return c
}

func (c *scaleCluster) nextWrite(tb testing.TB) string {
	select {
	case verb := <-c.writes:
		return verb
	case <-time.After(time.Minute):
		tb.Fatal("the controller wrote no EndpointSlice")
		return ""
	}
}

// furtherWrites counts the writes that follow without another change.
func (c *scaleCluster) furtherWrites() int {
	time.Sleep(4 * firstRetry)
	return len(c.writes)
}

// flip changes the readiness of a pod and waits for the resulting write.
func (c *scaleCluster) flip(tb testing.TB, i int) {
	pod := c.pods[i%len(c.pods)]
	if pod.Status.Conditions[0].Status == corev1.ConditionTrue {
		pod.Status = podStatus(corev1.ConditionFalse)
	} else {
		pod.Status = podStatus(corev1.ConditionTrue)
	}
	_, err := c.client.CoreV1().Pods(pod.Namespace).UpdateStatus(tb.Context(), pod, metav1.UpdateOptions{})
	require.NoError(tb, err)
	require.Equal(tb, "update", c.nextWrite(tb))
}

// TestOneWritePerPodChange uses Services of several slices each.
func TestOneWritePerPodChange(t *testing.T) {
	c := startScaleCluster(t, 2, 600)
	for i := range 10 {
		c.flip(t, i*61)
	}
	require.Zero(t, c.furtherWrites())
}

// A controller that acts on an outdated cache creates a second set of slices, or undoes its last write.
func TestManyChangesWaitForTheCache(t *testing.T) {
	c := startScaleCluster(t, 1, maxEndpointsPerSlice)
	c.hidesWrites.Store(true)
	c.flip(t, 0)
	for _, pod := range c.pods[1:40] {
		pod.Status = podStatus(corev1.ConditionFalse)
		_, err := c.client.CoreV1().Pods(pod.Namespace).UpdateStatus(t.Context(), pod, metav1.UpdateOptions{})
		require.NoError(t, err)
		time.Sleep(10 * time.Millisecond) // The queue would merge changes that arrive together.
	}
	require.Zero(t, c.furtherWrites())
}

// BenchmarkPodChange measures the time from a pod's change to the write of its slice, with 10,000 pods in 100 Services.
func BenchmarkPodChange(b *testing.B) {
	c := startScaleCluster(b, 100, 10_000)
	changes := 0
	for ; b.Loop(); changes++ {
		c.flip(b, changes)
	}
	further := c.furtherWrites()
	b.ReportMetric(float64(changes+further)/float64(changes), "writes/op")
	require.Zero(b, further)
}
