// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// The kinds of pods. Each is also the name of a claim template.
const (
	withVF    = "vf"
	withDummy = "dummy"
	plain     = "none"
)

var kinds = []string{withVF, withDummy, plain}

const (
	podIfName = "net0"
	vlan      = 1001
	// waitTimeout limits how long a pod may take to start or to disappear. Kubelet can take 90 seconds to retry.
	waitTimeout = 3 * time.Minute
)

// manifest returns the NodeConfig, the DeviceClasses and the claim templates.
func manifest(node string) string {
	return strings.NewReplacer("NODE", node, "PF", lab.Uplink, "DRIVER", v2alpha1.DefaultDriverName, "IFNAME",
		podIfName, "VLAN", fmt.Sprint(vlan)).Replace(`
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: NODE}
spec:
  deviceManagerConfigs:
    sriov: {enabled: true, ifaces: [{ifName: PF, vfCount: 7}]}
    dummy: {enabled: true, count: 4}
  pools:
  - {name: sriov-pool, filter: {deviceManagers: [sr-iov], pfNames: [PF]}}
  - {name: fast-net, filter: {deviceManagers: [dummy]}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: vf}
spec: {selectors: [{cel: {expression: 'device.driver == "DRIVER" && device.attributes["DRIVER"].pool == "sriov-pool"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: dummy}
spec: {selectors: [{cel: {expression: 'device.driver == "DRIVER" && device.attributes["DRIVER"].pool == "fast-net"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: vf}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: IFNAME, vlan: VLAN}}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: dummy}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: dummy}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: IFNAME}}}]}}}
`)
}

// measurePod creates and deletes one pod, the only one on the node, and returns the times.
func (b *bench) measurePod(ctx context.Context, kind string) (podResult, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*waitTimeout)
	defer cancel()
	before, err := b.read(ctx)
	if err != nil {
		return podResult{}, err
	}
	b.pods++
	name := fmt.Sprintf("bench-%s-%d", kind, b.pods)
	pods := b.Client.CoreV1().Pods(metav1.NamespaceDefault)
	events, err := pods.Watch(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
	if err != nil {
		return podResult{}, err
	}
	defer events.Stop()

	start := time.Now()
	if err := b.create(ctx, name, kind); err != nil {
		return podResult{}, err
	}
	pod, err := wait(events, "runs", func(e watch.Event,
		p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodRunning
	})
	if err != nil {
		return podResult{}, errors.Join(err, b.warnings(name))
	}
	l := podResult{Start: time.Since(start).Seconds()}
	start = time.Now()
	if err := pods.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
		return podResult{}, err
	}
	if _, err := wait(events, "is gone", func(e watch.Event,
		_ *corev1.Pod) bool {
		return e.Type == watch.Deleted
	}); err != nil {
		return podResult{}, err
	}
	l.End = time.Since(start).Seconds()
	return l, b.complete(ctx, &l, before, string(pod.UID), kind)
}

// create creates a pod. It retries while the API server refuses pods because a new namespace has no ServiceAccount yet.
func (b *bench) create(ctx context.Context, name, kind string) error {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever,
			Containers: []corev1.Container{{Name: "app", Image: lab.TestImage, ImagePullPolicy: corev1.PullIfNotPresent,
				// The command exits on SIGTERM, so that the results do not include the grace period.
				Command: []string{"sh", "-c", "trap 'exit 0' TERM; sleep 1000000 & wait"}}},
		},
	}
	if kind != plain {
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: ptr.To(kind)}}
		pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	}
	for {
		_, err := b.Client.CoreV1().Pods(metav1.NamespaceDefault).Create(ctx, pod, metav1.CreateOptions{})
		if !apierrors.IsForbidden(err) || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// wait returns the pod as soon as an event satisfies the condition.
func wait(events watch.Interface, what string, is func(watch.Event, *corev1.Pod) bool) (*corev1.Pod, error) {
	late := time.After(waitTimeout)
	for {
		select {
		case e, ok := <-events.ResultChan():
			pod, isPod := e.Object.(*corev1.Pod)
			if !ok || !isPod {
				return nil, fmt.Errorf("the watch closed before the pod %s: %v", what, e.Object)
			}
			if is(e, pod) {
				return pod, nil
			}
		case <-late:
			return nil, fmt.Errorf("timed out after %v waiting until the pod %s", waitTimeout, what)
		}
	}
}

// warnings returns the warning events of a pod as an error.
func (b *bench) warnings(pod string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	list, err := b.Client.CoreV1().Events(metav1.NamespaceDefault).List(ctx,
		metav1.ListOptions{FieldSelector: "involvedObject.name=" + pod + ",type=Warning"})
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range list.Items {
		errs = append(errs, fmt.Errorf("%s: %s", e.Reason, e.Message))
	}
	return errors.Join(errs...)
}
